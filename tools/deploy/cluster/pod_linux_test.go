package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// missingTag is the tag of an image that cannot be pulled.
const missingTag = "missing"

// pod is the life cycle of a pod with one container. A real kubelet would restart a server that exits or fails its
// liveness probe. Here, both fail the test. The failure of a Job is reported to the control plane.
type pod struct {
	corev1.Pod // as it was scheduled
	kubelet    *kubelet
	number     int    // unique among all pods
	volume     string // the directory of its persistent volume
	exitCode   int    // of a Job that has failed

	power       context.Context // ends when the node is lost
	powerOff    context.CancelFunc
	deleted     chan time.Duration // delivers the grace period
	terminating atomic.Bool
	running     atomic.Bool
}

func (p *pod) container() *corev1.Container { return &p.Spec.Containers[0] }
func (p *pod) ip() string                   { return fmt.Sprint("10.77.1.", p.number) }
func (p *pod) network() string              { return fmt.Sprint("pod", p.number) }
func (p *pod) url() string                  { return "/api/v1/namespaces/" + p.Namespace + "/pods/" + p.Name }

func (p *pod) logFile() string {
	return p.kubelet.api.path("logs", fmt.Sprint(p.Namespace, "-", p.Name, "-", p.number))
}

func (p *pod) live() {
	if err := p.run(); err != nil && p.power.Err() == nil {
		p.kubelet.t.Errorf("pod %s: %v", p.Name, err)
	}
}

func (p *pod) run() error {
	if strings.HasSuffix(p.container().Image, ":"+missingTag) {
		return nil // the pod stays pending
	}
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Second) {
		err := p.mountVolumes() // a Secret may not exist yet
		if err == nil {
			break
		}
		if time.Now().After(deadline) || p.power.Err() != nil {
			return err
		}
	}
	if err := p.createSandbox(); err != nil {
		return err
	}
	phase, err := p.runContainer()
	if err != nil {
		return err
	}
	if err := errors.Join(p.report(phase, false), ip("", "link del "+p.network())); err != nil {
		return err
	}
	for !p.terminating.Load() && p.power.Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	// The API server may have removed a finished pod already.
	_ = p.kubelet.api.request(http.MethodDelete, p.url(), object{"gracePeriodSeconds": 0, "preconditions": object{"uid": p.UID}}, nil)
	return nil
}

// runContainer returns the pod's final phase.
func (p *pod) runContainer() (corev1.PodPhase, error) {
	log, err := os.Create(p.logFile())
	if err != nil {
		return "", err
	}
	defer log.Close()
	if err := p.report(corev1.PodPending, false); err != nil {
		return "", err
	}
	command := p.container().Command
	if command == nil {
		command = []string{"/usr/bin/chordd"} // the image's entry point
	}
	cmd, err := p.start(p.power, log, log, slices.Concat(command, p.args()))
	if err != nil {
		return "", err
	}
	p.running.Store(true)
	alive, exited := context.WithCancelCause(context.Background())
	go func() {
		err := cmd.Wait()
		p.running.Store(false)
		exited(err)
	}()
	if err := p.report(corev1.PodRunning, false); err != nil {
		return "", err
	}
	p.kubelet.tasks.Go(func() { p.probeAll(alive) })

	select {
	case grace := <-p.deleted:
		if err := p.terminate(alive, cmd.Process, grace); err != nil {
			return "", err
		}
	case <-alive.Done():
		if p.Spec.RestartPolicy == corev1.RestartPolicyAlways {
			return "", fmt.Errorf("the container exited: %w", context.Cause(alive))
		}
		if p.exitCode = cmd.ProcessState.ExitCode(); p.exitCode != 0 {
			return corev1.PodFailed, nil
		}
	}
	if !cmd.ProcessState.Success() {
		return "", fmt.Errorf("the container exited: %v", cmd.ProcessState)
	}
	return corev1.PodSucceeded, nil
}

// terminate runs the preStop hook and sends SIGTERM. The hook ends with the container.
func (p *pod) terminate(alive context.Context, process *os.Process, grace time.Duration) error {
	ctx, cancel := context.WithTimeout(alive, grace)
	defer cancel()
	if hooks := p.container().Lifecycle; hooks != nil {
		if _, err := p.exec(ctx, hooks.PreStop.Exec.Command...); err != nil && alive.Err() == nil {
			return fmt.Errorf("the preStop hook failed: %w", err)
		}
	}
	p.kubelet.signaling(p)
	_ = process.Signal(syscall.SIGTERM) // a server that has left the ring may be gone
	<-ctx.Done()
	if alive.Err() == nil {
		return errors.New("the container outlasted its grace period")
	}
	return nil
}

// exec runs a command in the container, and returns its output.
func (p *pod) exec(ctx context.Context, command ...string) (string, error) {
	var stdout, stderr strings.Builder
	cmd, err := p.start(ctx, &stdout, &stderr, command)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return "", fmt.Errorf("%s: %q: %w\n%s%s", p.Name, command, err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

func (p *pod) report(phase corev1.PodPhase, ready bool) error {
	status := corev1.ConditionFalse
	if ready {
		status = corev1.ConditionTrue
	}
	condition := object{"type": "Ready", "status": status, "lastTransitionTime": time.Now().UTC().Format(time.RFC3339)}
	fields := object{"phase": phase, "podIP": p.ip(), "podIPs": []object{{"ip": p.ip()}}, "conditions": []object{condition}}
	if phase == corev1.PodFailed {
		fields["containerStatuses"] = []object{{"name": p.container().Name, "state": object{"terminated": object{"exitCode": p.exitCode}}}}
	}
	return p.kubelet.api.request(http.MethodPatch, p.url()+"/status", object{"metadata": object{"uid": p.UID}, "status": fields}, nil)
}

// probeAll runs the container's probes while it is alive.
func (p *pod) probeAll(alive context.Context) {
	c := p.container()
	if c.StartupProbe == nil {
		return
	}
	mustPass := func(err error) {
		if err != nil && !p.terminating.Load() && p.power.Err() == nil {
			p.kubelet.t.Errorf("pod %s would be restarted: %v", p.Name, err)
		}
	}
	starting, started := context.WithCancel(alive)
	defer started()
	p.probe(starting, c.StartupProbe, func(err error) {
		mustPass(err)
		started()
	})
	p.kubelet.tasks.Go(func() { p.probe(alive, c.LivenessProbe, mustPass) })
	ready := false
	p.probe(alive, c.ReadinessProbe, func(err error) {
		if now := err == nil; now != ready && p.running.Load() && p.report(corev1.PodRunning, now) == nil {
			ready = now
		}
	})
}

// probe calls verdict after each success, and after each failure from the threshold on.
func (p *pod) probe(ctx context.Context, probe *corev1.Probe, verdict func(error)) {
	tick := time.Tick(time.Duration(probe.PeriodSeconds) * time.Second)
	for failures := int32(0); ctx.Err() == nil; {
		err := p.httpGet(probe.HTTPGet.Port.StrVal, probe.HTTPGet.Path, time.Duration(probe.TimeoutSeconds)*time.Second)
		if failures++; err == nil {
			failures = 0
		}
		if err == nil || failures >= probe.FailureThreshold {
			verdict(err)
		}
		select {
		case <-tick:
		case <-ctx.Done():
		}
	}
}

func (p *pod) httpGet(portName, path string, timeout time.Duration) error {
	ports := p.container().Ports
	port := ports[slices.IndexFunc(ports, func(port corev1.ContainerPort) bool { return port.Name == portName })]
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get(fmt.Sprint("http://", p.ip(), ":", port.ContainerPort, path))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", path, resp.Status, body)
	}
	return nil
}
