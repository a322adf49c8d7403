// The steps of libraries_test.py with @platformatic/kafka. It keeps the library's default retries.
const { Consumer, Producer, stringDeserializers, stringSerializers } = require('@platformatic/kafka')

const [servers, step, ...values] = process.argv.slice(2)
const topic = 'events'
const common = { clientId: 'platformatic', bootstrapBrokers: servers.split(',') }
const writing = { ...common, serializers: stringSerializers, idempotent: true }
const reading = { ...common, deserializers: stringDeserializers }

async function produce() {
  const producer = new Producer({ ...writing, compression: 'gzip' })
  await producer.send({ messages: values.map(value => ({ topic, key: value, value, headers: { origin: 'kafka' } })) })
  await producer.close()
}

async function transact() {
  const producer = new Producer({ ...writing, transactionalId: 'writer' })
  for (const value of values) {
    const transaction = await producer.beginTransaction()
    await transaction.send({ messages: [{ topic, value }] })
    await (value.startsWith('aborted') ? transaction.abort() : transaction.commit())
  }
  await producer.close()
}

async function consume() {
  const consumer = new Consumer({ ...reading, groupId: 'readers', maxWaitTime: 500, autocommit: false })
  const stream = await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' })
  let missing = Number(values[0])
  for await (const message of stream) {
    console.log(message.value)
    await message.commit()
    if (--missing === 0) break
  }
  await consumer.close(true)
}

async function follow() {
  const [isolation, bytes, ...starts] = values
  const consumer = new Consumer({
    ...reading,
    groupId: `${isolation}-${bytes}`,
    maxBytesPerPartition: Number(bytes),
    isolationLevel: Number(isolation === 'read_committed'),
    autocommit: false,
  })
  const offsets = starts.map((offset, partition) => ({ topic, partition, offset: BigInt(offset) }))
  for await (const message of await consumer.consume({ topics: [topic], mode: 'manual', offsets }))
    console.log(`${message.partition} ${message.offset} ${message.value}`)
}

const steps = { produce, transact, consume, follow }
steps[step]()
