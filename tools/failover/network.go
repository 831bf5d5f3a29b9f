package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// A network has three machines for servers, numbered from 0, and one for the applications.
const (
	servers = 3
	client  = servers
)

// address returns a machine's IP address. The servers have the addresses that the documentation uses.
func address(machine int) string { return fmt.Sprintf("10.0.0.%d", machine+1) }

// network is a network namespace for each machine, and one for the switch that connects them. It has no route to any
// other network. The value is the prefix of the namespaces' names.
type network string

func newNetwork(name string) network {
	return network(fmt.Sprintf("failover-%d-%s", os.Getpid(), name))
}

func (n network) namespace(machine int) string { return fmt.Sprintf("%s-%d", n, machine) }
func (n network) switchNamespace() string      { return string(n) + "-switch" }

func (n network) create() error {
	mac := func(machine int) string { return fmt.Sprintf("02:00:00:00:00:%02d", machine+1) }
	if _, err := output(exec.Command("ip", "netns", "add", n.switchNamespace())); err != nil {
		return err
	}
	if err := ip(n.switchNamespace(), "link add name lan type bridge", "link set lan up"); err != nil {
		return err
	}
	for i := range client + 1 {
		if _, err := output(exec.Command("ip", "netns", "add", n.namespace(i))); err != nil {
			return err
		}
		cable := fmt.Sprintf("link add name port%d type veth peer name eth0 address %s netns %s", i, mac(i), n.namespace(i))
		setUp := []string{"addr add " + address(i) + "/24 dev eth0", "link set lo up", "link set eth0 up"}
		for j := range client + 1 {
			if j != i { // without ARP, a machine cannot notice a partition except by timeouts
				setUp = append(setUp, fmt.Sprintf("neigh add %s lladdr %s dev eth0 nud permanent", address(j), mac(j)))
			}
		}
		if err := ip(n.switchNamespace(), cable, fmt.Sprintf("link set port%d master lan up", i)); err != nil {
			return err
		}
		if err := ip(n.namespace(i), setUp...); err != nil {
			return err
		}
	}
	return nil
}

// remove ignores errors, because create may have failed before it created every namespace.
func (n network) remove() {
	for i := range client + 1 {
		_ = exec.Command("ip", "netns", "delete", n.namespace(i)).Run()
	}
	_ = exec.Command("ip", "netns", "delete", n.switchNamespace()).Run()
}

// cut silently drops the packets between one server and the other servers. The applications still reach all servers.
func (n network) cut(server int) error {
	return n.drop(
		fmt.Sprintf("ip saddr %s ip daddr != %s", address(server), address(client)),
		fmt.Sprintf("ip daddr %s ip saddr != %s", address(server), address(client)))
}

// unplug silently drops all packets from and to a machine.
func (n network) unplug(machine int) error {
	return n.drop("ip saddr "+address(machine), "ip daddr "+address(machine))
}

// drop makes the switch drop each packet that matches one of the rules.
func (n network) drop(rules ...string) error {
	chain := "type filter hook forward priority 0\n" + strings.Join(rules, " drop\n") + " drop\n"
	return n.nft("table bridge faults {\nchain forward {\n" + chain + "}\n}")
}

func (n network) repair() error { return n.nft("delete table bridge faults") }

func (n network) nft(script string) error {
	cmd := exec.Command("ip", "netns", "exec", n.switchNamespace(), "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script + "\n")
	_, err := output(cmd)
	return err
}

// command returns a command that runs on a machine.
func (n network) command(machine int, args ...string) *exec.Cmd {
	return exec.Command("ip", append([]string{"netns", "exec", n.namespace(machine)}, args...)...)
}

func ip(namespace string, commands ...string) error {
	cmd := exec.Command("ip", "-n", namespace, "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	_, err := output(cmd)
	return err
}

// output runs a command and returns its standard output. An error includes the command's standard error.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, strings.TrimSpace(string(exit.Stderr)))
	}
	return string(out), err
}
