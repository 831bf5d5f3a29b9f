// The clients of TestCachedIncrements, one for each address in the arguments. The input "start METHOD DATABASE KEY" makes
// them increment a key through their caches. "count" and "stop" print the number of acknowledged increments, distinct
// values among them, failed attempts and cache hits.
const readline = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { BasicClientSideCache, WatchError, createClient } = require('redis');

// Each method returns the value that it has stored, or 0 after a conflict.
const methods = {
  async watch(client, key) {
    await client.watch(key);
    const value = Number(await client.get(key));
    try {
      await client.multi().set(key, value + 1).exec();
      return value + 1;
    } catch (error) {
      if (error instanceof WatchError) return 0;
      throw error;
    }
  },
  async lock(client, key) {
    if (!await client.set(`lock:${key}`, 'held', { NX: true })) return 0;
    const value = Number(await client.get(key));
    await client.set(key, value + 1);
    await client.del(`lock:${key}`);
    return value + 1;
  },
};

async function work(run, address, method, database, key) {
  const cache = new BasicClientSideCache();
  const client = createClient({ url: `redis://${address}/${database}`, RESP: 3, clientSideCache: cache });
  client.on('error', () => {}); // without a listener, a lost connection ends the program
  await client.connect();
  while (!run.stopped) {
    try {
      await client.get(key); // so that the attempt begins with a cached value
      await client.get(key);
      const stored = await methods[method](client, key);
      if (stored) run.stored.push(stored);
    } catch (error) {
      run.failed += 1;
      console.error(String(error));
      await sleep(100);
    }
  }
  run.hits += cache.stats().hitCount;
  client.destroy();
}

async function main() {
  let run, workers;
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [verb, ...args] = line.split(' ');
    if (verb === 'start') {
      run = { stored: [], failed: 0, hits: 0, stopped: false };
      workers = process.argv.slice(2).map((address) => work(run, address, ...args));
    } else if (verb === 'stop') {
      run.stopped = true;
      await Promise.all(workers);
    }
    console.log(`${run.stored.length} ${new Set(run.stored).size} ${run.failed} ${run.hits}`);
  }
}

main();
