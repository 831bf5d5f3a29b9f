// See ../applications.sh for the protocol. A task counts as done only when QueueEvents reports its result.
const { appendFileSync } = require('node:fs')
const { once } = require('node:events')
const { createInterface } = require('node:readline')
const { setTimeout: sleep } = require('node:timers/promises')
const { Queue, QueueEvents, QueueEventsProducer, WaitingError, Worker } = require('bullmq')

const { SENTINEL, REDIS_URL } = process.env
const options = SENTINEL ? require(`${SENTINEL}/connection.js`) : { connection: { url: REDIS_URL } }

async function send() {
  const queue = new Queue('tasks', options).on('error', console.error)
  for await (const task of createInterface({ input: process.stdin })) {
    // After an error the task may have been queued, so it may run twice.
    while (!(await queue.add('task', { task }).catch(console.error))) await sleep(100)
    console.log(task)
  }
  await queue.close()
}

// listen returns once QueueEvents has received an event, because it skips those that precede its first read.
async function listen() {
  const events = new QueueEvents('tasks', options).on('error', console.error)
  events.on('completed', ({ returnvalue }) => appendFileSync(process.env.DONE, `${returnvalue}\n`))
  let listening = false
  events.on('probe', () => (listening = true))
  const producer = new QueueEventsProducer('tasks', options)
  while (!listening) {
    await producer.publishEvent({ eventName: 'probe' })
    await sleep(50)
  }
  await producer.close()
  return events
}

async function work() {
  const stopping = once(process, 'SIGTERM')
  const events = await listen()
  const run = async (job, token) => {
    const { task } = job.data
    if (task.startsWith('held') && process.env.HELD) {
      appendFileSync(process.env.HELD, `${task}\n`)
      await stopping
      await job.moveToWait(token)
      throw new WaitingError()
    }
    return sleep(10, task)
  }
  const worker = new Worker('tasks', run, options).on('error', console.error)
  await stopping
  await worker.close()
  await events.close()
}

process.argv[2] === 'send' ? send() : work()
