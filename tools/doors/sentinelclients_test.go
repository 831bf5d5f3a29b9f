package doors_test

import (
	"context"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/redis/rueidis"
)

// A replicaReader writes a value through the master. It returns what it then reads from a replica, followed by the role
// that the replica reports. After a failure, it returns the error's text.
type replicaReader func(value string) string

// Clients that read from replicas or count the Sentinels keep working while their master is killed, and when it returns.
func TestSentinelClients(t *testing.T) {
	for name, connect := range map[string]func(*testing.T, []string) replicaReader{
		"ioredis": ioredisReader, "redis-py": redisPyReader, "rueidis": rueidisReader,
	} {
		t.Run(name, func(t *testing.T) {
			ring := startRestartableRing(t, "--resp-replica", "127.0.0.1:0")
			owner, others := waitOwnerNamed(t, ring)
			read := connect(t, []string{owner.Sentinel, others[0].Sentinel, others[1].Sentinel})
			check := func(value string) {
				t.Helper()
				eventually(t, func() error {
					if got := read(value); got != value+" slave" {
						return fmt.Errorf("%s the outage: got %q", value, got)
					}
					return nil
				})
			}
			check("before")
			owner.Kill()
			waitOwnerNamed(t, others)
			check("during")
			restart(t, owner, ring)
			check("after")
		})
	}
}

func ioredisReader(t *testing.T, sentinels []string) replicaReader {
	return startNode(t, "testdata/sentinel/ioredis.js", []string{"ioredis@6.2.0"}, sentinels...)
}

func redisPyReader(t *testing.T, sentinels []string) replicaReader {
	const python = "/usr/bin/python3" // the one that sees Debian's packages
	if err := exec.Command(python, "-c", "import redis").Run(); err != nil {
		t.Skip("python3-redis is not installed")
	}
	return startScript(t, nil, python, "testdata/sentinel/redispy.py", sentinels...)
}

func rueidisReader(t *testing.T, sentinels []string) replicaReader {
	connect := func(replica bool) rueidis.Client {
		c, err := rueidis.NewClient(rueidis.ClientOption{
			InitAddress: sentinels, Sentinel: rueidis.SentinelOption{MasterSet: "jobs"}, ReplicaOnly: replica, DisableCache: true,
		})
		must(t, err)
		t.Cleanup(c.Close)
		return c
	}
	master, replica := connect(false), connect(true)
	return func(value string) string {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := master.Do(ctx, master.B().Set().Key("rueidis").Value(value).Build()).Error(); err != nil {
			return err.Error()
		}
		got, err := replica.Do(ctx, replica.B().Get().Key("rueidis").Build()).ToString()
		if err != nil {
			return err.Error()
		}
		role, err := replica.Do(ctx, replica.B().Role().Build()).AsStrSlice()
		if err != nil {
			return err.Error()
		}
		return got + " " + role[0]
	}
}
