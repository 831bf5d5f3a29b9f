// Writes each line of the input through the master, and prints what a replica then returns.
const Redis = require('ioredis')
const readline = require('node:readline')

const sentinels = process.argv.slice(2).map((addr) => ({ host: addr.split(':')[0], port: Number(addr.split(':')[1]) }))
const master = new Redis({ sentinels, name: 'jobs' })
const replica = new Redis({ sentinels, name: 'jobs', role: 'slave' })

readline.createInterface({ input: process.stdin }).on('line', async (line) => {
  try {
    await master.set('ioredis', line)
    console.log(await replica.get('ioredis'), (await replica.role())[0])
  } catch (error) {
    console.log(JSON.stringify(error.message))
  }
})
