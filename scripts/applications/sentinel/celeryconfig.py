import os

hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
password = os.environ["REDIS_PASSWORD"]
discovery = {
    "master_name": "mymaster",
    "sentinel_kwargs": {"socket_timeout": 0.5, "socket_connect_timeout": 0.5, "retry": None},
}

broker_url = ";".join(f"sentinel://:{password}@{host}:26379/0" for host in hosts)
broker_transport_options = {**discovery, "socket_timeout": 2, "socket_connect_timeout": 1}

result_backend = broker_url
result_backend_transport_options = discovery
redis_socket_timeout = 2
redis_socket_connect_timeout = 1
