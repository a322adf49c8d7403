// The steps of libraries_test.py with kafkajs.
const { CompressionTypes, Kafka, Partitioners, logLevel } = require('kafkajs')

const [servers, step, ...values] = process.argv.slice(2)
const kafka = new Kafka({
  brokers: servers.split(','),
  logLevel: logLevel.WARN,
  logCreator: () => ({ log }) => console.error(JSON.stringify(log)),
})
const idempotent = { idempotent: true, maxInFlightRequests: 1, createPartitioner: Partitioners.DefaultPartitioner }

async function produce() {
  const producer = kafka.producer(idempotent)
  await producer.connect()
  const messages = values.map(value => ({ key: value, value, headers: { origin: 'kafka' } }))
  await producer.send({ topic: 'events', compression: CompressionTypes.GZIP, messages })
  await producer.disconnect()
}

async function transact() {
  const producer = kafka.producer({ ...idempotent, transactionalId: 'writer' })
  await producer.connect()
  for (const value of values) {
    const transaction = await producer.transaction()
    await transaction.send({ topic: 'events', messages: [{ value }] })
    await (value.startsWith('aborted') ? transaction.abort() : transaction.commit())
  }
  await producer.disconnect()
}

async function consume() {
  const consumer = kafka.consumer({ groupId: 'readers', maxWaitTimeInMs: 500 })
  await consumer.connect()
  await consumer.subscribe({ topic: 'events', fromBeginning: true })
  let missing = Number(values[0])
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ message }) => {
      console.log(message.value.toString())
      if (--missing === 0) resolve()
    }
    consumer.run({ eachMessage }).catch(reject)
  })
  await consumer.disconnect() // Waits for the running batch, whose offsets kafkajs commits.
}

async function follow() {
  const [isolation, bytes, ...offsets] = values
  const consumer = kafka.consumer({
    groupId: `${isolation}-${bytes}`,
    maxWaitTimeInMs: 500,
    maxBytesPerPartition: Number(bytes),
    readUncommitted: isolation === 'read_uncommitted',
  })
  consumer.on(consumer.events.END_BATCH_PROCESS, ({ payload }) =>
    console.log(`${payload.partition} ${Number(payload.lastOffset) + 1} position`))
  await consumer.connect()
  await consumer.subscribe({ topic: 'events' })
  const eachMessage = async ({ partition, message }) => console.log(`${partition} ${message.offset} ${message.value}`)
  const running = consumer.run({ autoCommit: false, eachMessage })
  offsets.forEach((offset, partition) => consumer.seek({ topic: 'events', partition, offset }))
  await running
}

const steps = { produce, transact, consume, follow }
steps[step]()
