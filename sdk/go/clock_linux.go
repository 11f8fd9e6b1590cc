package baton

import (
	"syscall"
	"time"
	"unsafe"
)

const clockBoottime = 7

// now also counts while the machine sleeps, unlike the clock of package time.
func now() time.Duration {
	var t syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&t)), 0)
	if errno != 0 {
		panic(errno)
	}
	return time.Duration(t.Nano())
}
