# promtool test rules redis-exporter.rules.test.yaml
rule_files: [redis-exporter.rules.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'redis_instance_info{job="healthy",instance="a",role="master"}', values: 1+0x5}
      - {series: 'redis_connected_slaves{job="healthy",instance="a"}', values: 2+0x5}
      - {series: 'redis_instance_info{job="healthy",instance="b",role="master"}', values: 1+0x5}
      - {series: 'redis_connected_slaves{job="healthy",instance="b"}', values: 2+0x5}
      - {series: 'redis_instance_info{job="healthy",instance="c",role="master"}', values: 1+0x5}
      - {series: 'redis_connected_slaves{job="healthy",instance="c"}', values: 2+0x5}
      - {series: 'redis_instance_info{job="alone",instance="a",role="master"}', values: 1+0x5}
      - {series: 'redis_connected_slaves{job="alone",instance="a"}', values: 0+0x5}
      - {series: 'redis_instance_info{job="split",instance="a",role="master"}', values: 1+0x5}
      - {series: 'redis_connected_slaves{job="split",instance="a"}', values: 1+0x5}
      - {series: 'redis_instance_info{job="split",instance="b",role="master"}', values: 1+0x5}
      - {series: 'redis_connected_slaves{job="split",instance="b"}', values: 1+0x5}
      - {series: 'redis_instance_info{job="split",instance="c",role="master"}', values: 1+0x5}
      - {series: 'redis_connected_slaves{job="split",instance="c"}', values: 0+0x5}
    alert_rule_test:
      - {eval_time: 1m, alertname: RedisTooManyMasters}
      - eval_time: 3m
        alertname: RedisTooManyMasters
        exp_alerts:
          - exp_labels: {job: split, instance: c, severity: critical}
            exp_annotations:
              summary: c is one of several masters, and has no replica that is in sync. Run chord doctor.
