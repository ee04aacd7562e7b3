package wallclock

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// Variable is the environment variable with which a test names an offset file. The
// file holds the nanoseconds to add to the machine's clock, as an int64 in the
// machine's byte order. A change takes effect at once.
const Variable = "DHOW_TEST_CLOCK"

var offset = testOffset() // nil outside tests

// Now returns the date and time. The result has no monotonic reading, so it compares
// in the same way before and after it was stored.
func Now() time.Time {
	now := time.Now().Round(0)
	if offset != nil {
		return now.Add(time.Duration(offset.Load()))
	}
	return now
}

// Since returns the age of a timestamp. It is negative if the clock was set back.
func Since(t time.Time) time.Duration { return Now().Sub(t) }

// Until returns the time that is left until a date.
func Until(t time.Time) time.Duration { return t.Sub(Now()) }

func testOffset() *atomic.Int64 {
	path, _ := syscall.Getenv(Variable)
	if path == "" {
		return nil
	}
	shared, err := MapOffset(path)
	if err != nil {
		panic(Variable + "=" + path + ": " + err.Error())
	}
	return shared
}

// MapOffset maps an existing offset file for the rest of the process's life.
func MapOffset(path string) (*atomic.Int64, error) {
	fd, err := syscall.Open(path, syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer syscall.Close(fd)
	mem, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	return (*atomic.Int64)(unsafe.Pointer(&mem[0])), nil
}
