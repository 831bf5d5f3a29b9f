package sentinel

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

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
	"ckquorum":                withName((*session).checkQuorum),
	"myid":                    {run: func(c *session, _ []string) { c.Text(c.sentinel.cfg.Ring.Servers()[0].ID) }},

	// Valkey's names.
	"get-primary-addr-by-name": {minArgs: 1, maxArgs: 1, run: (*session).masterAddress},
	"primaries":                {run: (*session).masters},
	"primary":                  withName((*session).master),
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
	members := c.sentinel.members()
	sentinels := c.sentinel.countSentinels(members)
	c.Array(len(c.sentinel.cfg.Names))
	for _, name := range c.sentinel.cfg.Names {
		c.describeMaster(name, members, sentinels)
	}
}

func (c *session) master(name Name) {
	members := c.sentinel.members()
	c.describeMaster(name, members, c.sentinel.countSentinels(members))
}

func (c *session) describeMaster(name Name, members []member, sentinels int) {
	m := c.sentinel.master(name.Database)
	c.record(name.Text, m.Single, m.ID, "master", "role-reported", "master", "config-epoch", strconv.Itoa(m.epoch),
		"num-slaves", strconv.Itoa(len(replicasOf(m.Server, members))),
		"num-other-sentinels", strconv.Itoa(sentinels-1), "quorum", strconv.Itoa(majority(sentinels)))
}

func majority(n int) int { return n/2 + 1 }

func (c *session) sentinels(Name) {
	others := otherSentinels(c.sentinel.members())
	c.Array(len(others))
	for _, m := range others {
		flags, fields := health("sentinel", !m.down(), m.downSince)
		c.record(m.ID, m.Sentinel, m.ID, flags, fields...)
	}
}

// checkQuorum reports whether a majority of the known Sentinels is up.
func (c *session) checkQuorum(Name) {
	members := c.sentinel.members()
	known := c.sentinel.countSentinels(members)
	usable := len(slices.DeleteFunc(otherSentinels(members), member.down)) + 1
	if usable < majority(known) {
		c.Fail(redis.Error(fmt.Sprintf("NOQUORUM %d usable Sentinels. That is not a majority of the %d known Sentinels", usable, known)))
		return
	}
	c.Status(fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", usable))
}

// health returns the flags of an instance, and the fields that go with them. rueidis ignores the flags, and looks for
// the field s-down-time.
func health(role string, usable bool, downSince time.Time) (flags string, fields []string) {
	if usable {
		return role, nil
	}
	var downFor time.Duration
	if !downSince.IsZero() {
		downFor = time.Since(downSince)
	}
	return "s_down," + role + ",disconnected", []string{"s-down-time", strconv.FormatInt(downFor.Milliseconds(), 10)}
}

// record describes an instance. Predis reads the first fields by position, so their order must not change.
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
	members := s.members()
	sentinels := s.countSentinels(members)
	for i, name := range s.cfg.Names {
		master := s.master(name.Database).Server
		host, port := split(master.Single)
		fmt.Fprintf(&b, "master%d:name=%s,status=ok,address=%s:%s,slaves=%d,sentinels=%d\r\n", i, name.Text, host, port, len(replicasOf(master, members)), sentinels)
	}
	return b.String()
}
