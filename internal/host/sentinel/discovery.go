package sentinel

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/redis"
)

const errNoMaster redis.Error = "ERR No such master with that name"

var sentinelCommands = map[string]command{
	"get-master-addr-by-name": {minArgs: 1, maxArgs: 1, run: (*session).masterAddress},
	"masters":                 {run: (*session).masters},
	"master":                  withName((*session).master),
	"sentinels":               withName((*session).sentinels),
	"replicas":                withName((*session).replicas),
	"slaves":                  withName((*session).replicas),
	"myid":                    {run: func(c *session, _ []string) { c.Text(c.sentinel.cfg.Ring.Servers()[0].ID) }},
}

// withName returns a subcommand whose only argument is a master name.
func withName(run func(*session, Name)) command {
	return command{minArgs: 1, maxArgs: 1, run: func(c *session, args []string) {
		name, known := c.sentinel.find(args[0])
		if !known {
			c.Fail(errNoMaster)
			return
		}
		run(c, name)
	}}
}

func (s *Sentinel) find(text string) (name Name, known bool) {
	i := slices.IndexFunc(s.cfg.Names, func(n Name) bool { return n.Text == text })
	if i < 0 {
		return Name{}, false
	}
	return s.cfg.Names[i], true
}

func (c *session) masterAddress(args []string) {
	name, known := c.sentinel.find(args[0])
	if !known {
		c.NullArray()
		return
	}
	c.Array(2)
	c.texts(split(c.sentinel.master(name.Database).Single))
}

func (c *session) masters([]string) {
	others := len(c.sentinel.otherSentinels())
	c.Array(len(c.sentinel.cfg.Names))
	for _, name := range c.sentinel.cfg.Names {
		c.describeMaster(name, others)
	}
}

func (c *session) master(name Name) { c.describeMaster(name, len(c.sentinel.otherSentinels())) }

func (c *session) describeMaster(name Name, otherSentinels int) {
	m := c.sentinel.master(name.Database)
	c.record(name.Text, m.Single, m.ID, "master", "role-reported", "master", "config-epoch", strconv.Itoa(m.epoch), "num-slaves", "0",
		"num-other-sentinels", strconv.Itoa(otherSentinels), "quorum", strconv.Itoa((otherSentinels+1)/2+1))
}

func (c *session) sentinels(Name) {
	others := c.sentinel.otherSentinels()
	c.Array(len(others))
	for _, server := range others {
		c.record(server.ID, server.Sentinel, server.ID, "sentinel")
	}
}

// replicas lists no servers, because some libraries require a replica to answer ROLE with "slave".
func (c *session) replicas(Name) { c.Array(0) }

// record describes a master or a Sentinel. Predis reads the first fields by position, so their order must not change.
func (c *session) record(name, addr, id, flags string, more ...string) {
	host, port := split(addr)
	fields := append([]string{"name", name, "ip", host, "port", port, "runid", id, "flags", flags}, more...)
	c.Map(len(fields) / 2)
	c.texts(fields...)
}

func (c *session) role([]string) {
	c.Array(2)
	c.Text("sentinel")
	c.Array(len(c.sentinel.cfg.Names))
	for _, name := range c.sentinel.cfg.Names {
		c.Text(name.Text)
	}
}

func (c *session) info(args []string) {
	wanted := func(section string) bool {
		return len(args) == 0 || slices.ContainsFunc(args, func(arg string) bool {
			return slices.Contains([]string{section, "default", "all", "everything"}, strings.ToLower(arg))
		})
	}
	var sections []string
	if wanted("server") {
		sections = append(sections, fmt.Sprintf("# Server\r\nredis_version:%s\r\nredis_mode:sentinel\r\nrun_id:%s\r\n", redisVersion, c.sentinel.cfg.Ring.Servers()[0].ID))
	}
	if wanted("sentinel") {
		sections = append(sections, c.sentinel.infoSection())
	}
	c.Verbatim(strings.Join(sections, "\r\n"))
}

func (s *Sentinel) infoSection() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Sentinel\r\nsentinel_masters:%d\r\n", len(s.cfg.Names))
	sentinels := len(s.otherSentinels()) + 1
	for i, name := range s.cfg.Names {
		host, port := split(s.master(name.Database).Single)
		fmt.Fprintf(&b, "master%d:name=%s,status=ok,address=%s:%s,slaves=0,sentinels=%d\r\n", i, name.Text, host, port, sentinels)
	}
	return b.String()
}
