exports.connection = {
  sentinels: ['10.0.0.1', '10.0.0.2', '10.0.0.3'].map((host) => ({ host, port: 26379 })),
  name: 'mymaster',
  password: process.env.REDIS_PASSWORD,
  failoverDetector: true,
  sentinelCommandTimeout: 500,
  connectTimeout: 1000,
}
