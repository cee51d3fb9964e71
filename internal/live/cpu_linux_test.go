package live

import (
	"syscall"
	"time"
	"unsafe"
)

// threadCPU returns the processor time of the calling thread, which depends little on how busy the
// machine is.
func threadCPU() time.Duration { return clock(3) } // CLOCK_THREAD_CPUTIME_ID

// processCPU returns the processor time of all threads.
func processCPU() time.Duration { return clock(2) } // CLOCK_PROCESS_CPUTIME_ID

func clock(id uintptr) time.Duration {
	var ts syscall.Timespec
	if _, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		return 0
	}
	return time.Duration(ts.Nano())
}
