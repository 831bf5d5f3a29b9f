package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

// root returns a path below the pod's root directory, which only root may write to.
func (p *pod) root(names ...string) string {
	return p.kubelet.api.path(append([]string{"pods", p.network()}, names...)...)
}

func (p *pod) bind(from, to string) error {
	if err := os.MkdirAll(p.root(to), 0o755); err != nil {
		return err
	}
	return syscall.Mount(from, p.root(to), "", syscall.MS_BIND, "")
}

// write creates a file that belongs to the pod's fsGroup.
func (p *pod) write(name, text string, mode int32) error {
	if err := os.MkdirAll(filepath.Dir(p.root(name)), 0o755); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(p.root(name), []byte(text), os.FileMode(mode)), os.Chown(p.root(name), 0, int(*p.Spec.SecurityContext.FSGroup)))
}

// createSandbox provides the image's programs and the network.
func (p *pod) createSandbox() error {
	_, tag, _ := strings.Cut(p.container().Image, ":")
	resolver := fmt.Sprintf("nameserver %s\nsearch %s.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n", gateway, p.Namespace)
	name := p.network()
	return errors.Join(
		p.bind(filepath.Join(os.Getenv(imagesVariable), tag), "/usr/bin"),
		p.bind("/proc", "/proc"),
		p.write("/etc/resolv.conf", resolver, 0o644),
		p.write("/etc/hosts", "127.0.0.1 localhost\n", 0o644),
		ip("", "netns add "+name, "link add "+name+" type veth peer name eth0 netns "+name, "link set "+name+" master pods up"),
		ip(name, "link set lo up", "addr add "+p.ip()+"/16 dev eth0", "link set eth0 up", "route add default via "+gateway),
	)
}

func (p *pod) mountVolumes() error {
	for _, m := range p.container().VolumeMounts {
		for _, v := range p.Spec.Volumes {
			if v.Name != m.Name {
				continue
			}
			var err error
			switch {
			case v.PersistentVolumeClaim != nil:
				err = p.mountClaim(v.PersistentVolumeClaim.ClaimName, m.MountPath)
			case v.EmptyDir != nil:
				err = errors.Join(os.MkdirAll(p.root(m.MountPath), 0o755), os.Chmod(p.root(m.MountPath), 0o777))
			case v.Secret != nil:
				err = p.mountSecret(v.Secret, m.MountPath)
			case v.Projected != nil:
				err = p.mountAccount(m.MountPath)
			default:
				err = errors.New("unknown kind of volume")
			}
			if err != nil {
				return fmt.Errorf("volume %s: %w", v.Name, err)
			}
		}
	}
	return nil
}

func (p *pod) getInNamespace(path string, result any) error {
	return p.kubelet.api.get("/api/v1/namespaces/"+p.Namespace+"/"+path, result)
}

func (p *pod) mountClaim(name, to string) error {
	var claim corev1.PersistentVolumeClaim
	if err := p.getInNamespace("persistentvolumeclaims/"+name, &claim); err != nil {
		return err
	}
	if claim.Spec.VolumeName == "" {
		return errors.New("the claim is not bound")
	}
	p.volume = p.kubelet.api.path("volumes", claim.Spec.VolumeName)
	return errors.Join(os.Chown(p.volume, 0, int(*p.Spec.SecurityContext.FSGroup)), os.Chmod(p.volume, 0o770), p.bind(p.volume, to))
}

func (p *pod) mountSecret(source *corev1.SecretVolumeSource, to string) error {
	var secret corev1.Secret
	if err := p.getInNamespace("secrets/"+source.SecretName, &secret); err != nil {
		return err
	}
	items := source.Items
	if items == nil {
		for key := range secret.Data {
			items = append(items, corev1.KeyToPath{Key: key, Path: key})
		}
	}
	var errs []error
	for _, item := range items {
		errs = append(errs, p.write(filepath.Join(to, item.Path), string(secret.Data[item.Key]), *source.DefaultMode))
	}
	return errors.Join(errs...)
}

// mountAccount provides the volume that the API server adds for the service account. The token has only the
// permissions that the chart grants.
func (p *pod) mountAccount(to string) error {
	var authority corev1.ConfigMap
	if err := p.getInNamespace("configmaps/kube-root-ca.crt", &authority); err != nil {
		return err
	}
	var issued struct{ Status struct{ Token string } }
	err := p.kubelet.api.request(http.MethodPost, "/api/v1/namespaces/"+p.Namespace+"/serviceaccounts/"+p.Spec.ServiceAccountName+"/token",
		object{"spec": object{"boundObjectRef": object{"apiVersion": "v1", "kind": "Pod", "name": p.Name, "uid": p.UID}}}, &issued)
	if err != nil {
		return err
	}
	return errors.Join(p.write(to+"/token", issued.Status.Token, 0o640), p.write(to+"/ca.crt", authority.Data["ca.crt"], 0o644), p.write(to+"/namespace", p.Namespace, 0o644))
}

func (p *pod) environment() []string {
	fields := map[string]string{"metadata.name": p.Name, "metadata.namespace": p.Namespace, "metadata.uid": string(p.UID)}
	for label, value := range p.Labels {
		fields["metadata.labels['"+label+"']"] = value
	}
	variables := []string{"KUBERNETES_SERVICE_HOST=" + gateway, "KUBERNETES_SERVICE_PORT=" + apiPort}
	for _, e := range p.container().Env {
		if e.ValueFrom != nil {
			e.Value = fields[e.ValueFrom.FieldRef.FieldPath]
		}
		variables = append(variables, e.Name+"="+e.Value)
	}
	return variables
}

// args returns the container's arguments, with each $(VARIABLE) expanded.
func (p *pod) args() (args []string) {
	for _, arg := range p.container().Args {
		for _, variable := range p.environment() {
			name, value, _ := strings.Cut(variable, "=")
			arg = strings.ReplaceAll(arg, "$("+name+")", value)
		}
		args = append(args, arg)
	}
	return args
}

// start starts a command in the pod's sandbox, as the pod's user. The command is killed when ctx ends.
func (p *pod) start(ctx context.Context, stdout, stderr io.Writer, command []string) (*exec.Cmd, error) {
	user := p.Spec.SecurityContext
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = "/", p.environment(), stdout, stderr
	credential := &syscall.Credential{Uid: uint32(*user.RunAsUser), Gid: uint32(*user.RunAsGroup), Groups: []uint32{uint32(*user.FSGroup)}}
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: p.root(), Credential: credential}
	network, err := os.Open("/run/netns/" + p.network())
	if err != nil {
		return nil, err
	}
	defer network.Close()
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the child inherits this thread's namespaces, and the thread ends with the goroutine
		err := errors.Join(unix.Setns(int(network.Fd()), unix.CLONE_NEWNET), unix.Unshare(unix.CLONE_NEWUTS))
		if err == nil {
			err = unix.Sethostname([]byte(p.Name))
		}
		if err == nil {
			err = cmd.Start()
		}
		started <- err
	}()
	return cmd, <-started
}
