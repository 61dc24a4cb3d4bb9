// Package diskspace reads the free space of a disk. Its callers decide how much to leave for the database.
package diskspace
