package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	bolt "go.etcd.io/bbolt"
)

// Verify reads a whole database. Corruption shows as an error, a panic or a memory fault.
// timeout bounds the wait for a process that has the file open; 0: no bound.
func Verify(path string, timeout time.Duration) (err error) {
	if _, err := os.Stat(path); err != nil {
		return err
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()
	// Opened for writing it would look for free pages, in a goroutine whose panic ends the program.
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true, Timeout: timeout})
	if err != nil {
		return err
	}
	defer db.Close() //nolint:errcheck // it was only read
	return db.View(func(tx *bolt.Tx) error {
		return tx.ForEach(func(_ []byte, b *bolt.Bucket) error { return readAll(b) })
	})
}

func readAll(b *bolt.Bucket) error {
	var last []byte
	return b.ForEach(func(k, v []byte) error {
		if last != nil && bytes.Compare(last, k) >= 0 {
			return errors.New("keys are out of order")
		}
		last = k
		if v != nil {
			_ = bytes.Count(v, []byte{0}) // reads it
			return nil
		}
		return readAll(b.Bucket(k))
	})
}
