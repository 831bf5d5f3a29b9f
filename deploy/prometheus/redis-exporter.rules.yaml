# For a ring that is monitored with redis_exporter, with one job for each ring and one exporter for each server.
#
# Every Chord server reports role:master, so the common rule RedisTooManyMasters always fires. This file replaces that
# rule. It counts only masters without a replica that is in sync, which is how a second master looks in Redis. The cause
# is a server that is cut off, or one that has formed a ring of its own.
#
# Do not use the rule with --replicas 1, because no server has a replica then. It does not detect two rings that both
# have several servers.
groups:
  - name: chord-redis-exporter
    rules:
      - alert: RedisTooManyMasters
        expr: |
          (redis_connected_slaves == 0)
          and on (job, instance) redis_instance_info{role="master"}
          and on (job) (count by (job) (redis_instance_info{role="master"}) > 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is one of several masters, and has no replica that is in sync. Run chord doctor.'
