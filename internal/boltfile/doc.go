// Package boltfile checks a bbolt database before it is used. bbolt trusts its file,
// and ends the program when it meets a damaged page.
package boltfile
