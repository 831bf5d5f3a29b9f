// The client of TestPoolBehindProxy. For each number N on its input, it makes N concurrent requests of each kind through
// one pool, and prints the outcome.
const readline = require('node:readline');
const { createClientPool } = require('redis');
const { RedisStore } = require('rate-limit-redis');

// onSeparateConnections makes count requests, and holds each connection until all requests have one. Otherwise the
// existing connections could serve every request before the pool's new connections are ready.
function onSeparateConnections(pool, count, request) {
  let release;
  const allConnected = new Promise((resolve) => { release = resolve; });
  let connected = 0;
  return Promise.all(Array.from({ length: count }, () => pool.execute(async (client) => {
    connected += 1;
    if (connected === count) release();
    await allConnected;
    return request(client);
  })));
}

async function main() {
  const pool = createClientPool({ socket: { path: process.argv[2] }, database: 2 });
  pool.on('error', () => {}); // without a listener, a lost connection ends the program
  await pool.connect();
  const limiter = new RedisStore({ sendCommand: (...args) => pool.sendCommand(args) });
  await limiter.init({ windowMs: 3600_000 });

  for await (const line of readline.createInterface({ input: process.stdin })) {
    const concurrently = (request) => Promise.all(Array.from({ length: Number(line) }, request));
    try {
      const infos = await onSeparateConnections(pool, Number(line), (client) => client.info('server'));
      const servers = new Set(infos.map((info) => String(info).match(/run_id:(\w+)/)[1]));
      await concurrently(() => limiter.increment('visitor'));
      // The limiter loads its script again after NOSCRIPT. This script is new in each round, and has no such retry.
      const digest = await pool.scriptLoad(`return redis.call('INCR', KEYS[1]) -- ${line}`);
      await concurrently(() => pool.evalSha(digest, { keys: ['runs'] }));
      const { totalHits } = await limiter.get('visitor');
      console.log(`${servers.size} servers, ${totalHits} hits, ${await pool.get('runs')} runs`);
    } catch (error) {
      console.log(String(error));
    }
  }
  pool.destroy();
}

main();
