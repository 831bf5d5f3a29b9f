redis = {
  url: "redis://mymaster/0",
  sentinels: %w[10.0.0.1 10.0.0.2 10.0.0.3].map { |host| {host: host, port: 26379} },
  role: :master,
  password: ENV.fetch("REDIS_PASSWORD")
}
Sidekiq.configure_server { |config| config.redis = redis }
Sidekiq.configure_client { |config| config.redis = redis }
