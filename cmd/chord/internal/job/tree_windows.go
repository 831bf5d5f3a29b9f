package job

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

var forwarded = []os.Signal{os.Interrupt, syscall.SIGTERM}

// Guard returns false, because Windows itself ends the job when this program dies.
func Guard([]string) bool { return false }

// tree is a command and its descendants, which inherit its job object.
type tree struct {
	job     windows.Handle
	process *os.Process
}

func newTree() (*tree, error) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return nil, fmt.Errorf("create a job object: %w", err)
	}
	t := &tree{job: job}
	limits := new(windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION)
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	var pinner runtime.Pinner // the call takes an address as an integer
	pinner.Pin(limits)
	defer pinner.Unpin()
	_, err = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation, uintptr(unsafe.Pointer(limits)), uint32(unsafe.Sizeof(*limits)))
	if err != nil {
		t.close()
		return nil, fmt.Errorf("configure a job object: %w", err)
	}
	return t, nil
}

// start creates the process suspended, so that it has no children before it is in the job.
func (t *tree) start(c Command, _ time.Time) (err error) {
	t.process, err = os.StartProcess(c.Path, c.Args, &os.ProcAttr{
		Env: c.Env, Files: standardFiles, Sys: &syscall.SysProcAttr{CreationFlags: windows.CREATE_SUSPENDED},
	})
	if err != nil {
		return err
	}
	pid := uint32(t.process.Pid)
	handle, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, false, pid)
	if err == nil {
		err = errors.Join(windows.AssignProcessToJobObject(t.job, handle), windows.CloseHandle(handle))
	}
	if err == nil {
		err = resume(pid)
	}
	if err != nil {
		return fmt.Errorf("start the command in a job object: %w", errors.Join(err, t.process.Kill()))
	}
	return nil
}

// resume starts the threads of a suspended process. Package os has closed the handle of its main thread.
func resume(pid uint32) error {
	threads, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPTHREAD, 0)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(threads)
	entry := windows.ThreadEntry32{Size: uint32(unsafe.Sizeof(windows.ThreadEntry32{}))}
	resumed := false
	for err = windows.Thread32First(threads, &entry); err == nil; err = windows.Thread32Next(threads, &entry) {
		if entry.OwnerProcessID != pid {
			continue
		}
		thread, err := windows.OpenThread(windows.THREAD_SUSPEND_RESUME, false, entry.ThreadID)
		if err != nil {
			return err
		}
		_, err = windows.ResumeThread(thread)
		if err := errors.Join(err, windows.CloseHandle(thread)); err != nil {
			return err
		}
		resumed = true
	}
	if resumed {
		return nil
	}
	return err
}

func (t *tree) wait() exit {
	state, err := t.process.Wait()
	return exit{state.ExitCode(), err}
}

// signal has nothing to forward, because the console sends its events to the command too.
func (t *tree) signal(os.Signal) {}

// accounting is JOBOBJECT_BASIC_ACCOUNTING_INFORMATION.
type accounting struct {
	_               [4]int64
	_               [2]uint32
	activeProcesses uint32
	_               uint32
}

// poll reports whether any process may remain.
func (t *tree) poll(time.Time) (running bool) {
	n, err := t.count()
	return err != nil || n > 0
}

func (t *tree) members() []string {
	if n, err := t.count(); err == nil {
		return []string{fmt.Sprint(n, " in all")}
	}
	return []string{"an unknown number"}
}

func (t *tree) count() (uint32, error) {
	info := new(accounting)
	var pinner runtime.Pinner
	pinner.Pin(info)
	defer pinner.Unpin()
	err := windows.QueryInformationJobObject(t.job, windows.JobObjectBasicAccountingInformation, uintptr(unsafe.Pointer(info)), uint32(unsafe.Sizeof(*info)), nil)
	return info.activeProcesses, err
}

func (t *tree) expire() error { return t.kill() }

func (t *tree) kill() error { return windows.TerminateJobObject(t.job, 1) }

func (t *tree) close() { _ = windows.CloseHandle(t.job) }

// Interrupt does nothing, because a script on Windows gets Ctrl-C from the console.
func Interrupt() {}
