package hub

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// These calls cannot block, so they do not tell the scheduler. That would cost more than they take:
// in a process that was idle it wakes the runtime's monitor, which then looks around for a while.

func rawWrite(fd int, p []byte) (int, syscall.Errno) {
	if len(p) == 0 {
		return 0, 0
	}
	return raw(unix.SYS_WRITE, fd, unsafe.Pointer(unsafe.SliceData(p)), len(p))
}

// rawRead needs a buffer that is not empty.
func rawRead(fd int, p []byte) (int, syscall.Errno) {
	return raw(unix.SYS_READ, fd, unsafe.Pointer(unsafe.SliceData(p)), len(p))
}

// rawEvents returns the events that are there.
func rawEvents(epfd int, events []unix.EpollEvent) (int, syscall.Errno) {
	return raw(unix.SYS_EPOLL_PWAIT, epfd, unsafe.Pointer(unsafe.SliceData(events)), len(events))
}

func raw(call uintptr, fd int, p unsafe.Pointer, n int) (int, syscall.Errno) {
	done, _, errno := syscall.RawSyscall6(call, uintptr(fd), uintptr(p), uintptr(n), 0, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(done), 0
}
