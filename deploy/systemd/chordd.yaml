# Configuration of chordd. "chordd --help" describes the settings, and "chordd config --config FILE" prints the
# effective values.
data: /var/lib/chord

# Address on which this server accepts clients and other servers, for example 10.0.0.1:7400. Traffic is encrypted if the
# address is reachable from other machines.
listen: 127.0.0.1:7400

# Addresses for Redis clients, which are off by default. Use resp-single for applications that expect one stand-alone
# Redis, such as job queues.
#resp: 127.0.0.1:6379
#resp-single: 127.0.0.1:6479

# Addresses of servers in the ring to join. Joining also requires a token: put CHORDD_TOKEN=... in
# /etc/chord/environment.
#join: [10.0.0.1:7400, 10.0.0.2:7400]
