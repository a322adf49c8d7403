import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.MessageProperties;
import com.rabbitmq.client.RpcClient;
import com.rabbitmq.client.RpcClientParams;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.IOException;
import java.math.BigDecimal;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** Runs the tutorials' patterns between two brokers, whose HOST:PORT are the arguments. */
public class Patterns {
  static final int TIMEOUT_MS = 30_000;

  public static void main(String[] arguments) throws Exception {
    ConnectionFactory factory = new ConnectionFactory();
    try (Connection first = factory.newConnection(Address.parseAddresses(arguments[0]));
        Connection second = factory.newConnection(Address.parseAddresses(arguments[1]))) {
      workQueue(first.createChannel(), second.createChannel());
      route(first.createChannel(), second.createChannel(), "fanout", "", "a.info");
      route(first.createChannel(), second.createChannel(), "direct", "a.error", "a.error");
      route(first.createChannel(), second.createChannel(), "topic", "#.error", "a.error");
      rpc(first.createChannel(), second.createChannel());
      returnsAndErrors(first.createChannel());
      transactionAndHeaders(first.createChannel());
    }
    System.out.println("all cases passed");
  }

  static void expect(Object actual, Object expected) {
    if (!Objects.equals(actual, expected)) {
      throw new AssertionError("expected " + expected + ", got " + actual);
    }
  }

  static BlockingQueue<Delivery> consume(Channel channel, String queue, boolean autoAck) throws IOException {
    BlockingQueue<Delivery> inbox = new LinkedBlockingQueue<>();
    channel.basicConsume(queue, autoAck, (tag, delivery) -> inbox.add(delivery), tag -> {});
    return inbox;
  }

  static Delivery next(BlockingQueue<Delivery> inbox) throws InterruptedException {
    return Objects.requireNonNull(inbox.poll(TIMEOUT_MS, TimeUnit.MILLISECONDS), "no delivery");
  }

  static void workQueue(Channel sender, Channel worker) throws Exception {
    String queue = sender.queueDeclare("q-" + UUID.randomUUID(), true, false, false, null).getQueue();
    sender.confirmSelect();
    for (int n = 0; n < 1000; n++) {
      sender.basicPublish("", queue, MessageProperties.PERSISTENT_TEXT_PLAIN, ("" + n).getBytes());
    }
    sender.waitForConfirmsOrDie(TIMEOUT_MS);
    worker.basicQos(50);
    BlockingQueue<Delivery> inbox = consume(worker, queue, false);
    for (int n = 0; n < 1000; n++) {
      Delivery delivery = next(inbox);
      expect(new String(delivery.getBody()), "" + n);
      worker.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
    }
    worker.close();
    expect(sender.queueDelete(queue).getMessageCount(), 0);
  }

  static void route(Channel sender, Channel receiver, String type, String pattern, String first) throws Exception {
    String exchange = "x-" + UUID.randomUUID();
    sender.exchangeDeclare(exchange, type);
    String queue = receiver.queueDeclare().getQueue();
    receiver.queueBind(queue, exchange, pattern);
    for (String key : List.of("a.info", "a.error")) {
      sender.basicPublish(exchange, key, null, new byte[0]);
    }
    expect(next(consume(receiver, queue, true)).getEnvelope().getRoutingKey(), first);
  }

  /** RpcClient uses direct reply-to. */
  static void rpc(Channel client, Channel server) throws Exception {
    String queue = server.queueDeclare().getQueue();
    server.basicConsume(queue, true, (tag, request) -> {
      AMQP.BasicProperties asked = request.getProperties();
      server.basicPublish("", asked.getReplyTo(),
          new AMQP.BasicProperties.Builder().correlationId(asked.getCorrelationId()).build(),
          new String(request.getBody()).toUpperCase().getBytes());
    }, tag -> {});
    RpcClientParams parameters = new RpcClientParams().channel(client).exchange("").routingKey(queue);
    expect(new RpcClient(parameters.timeout(TIMEOUT_MS)).stringCall("echo"), "ECHO");
  }

  static void returnsAndErrors(Channel channel) throws Exception {
    List<Integer> returns = new CopyOnWriteArrayList<>();
    channel.addReturnListener(returned -> returns.add(returned.getReplyCode()));
    channel.confirmSelect();
    channel.basicPublish("", "nowhere", true, null, new byte[1]);
    channel.waitForConfirmsOrDie(TIMEOUT_MS);
    expect(returns, List.of(312));
    try {
      channel.queueDeclarePassive("missing");
      throw new AssertionError("the queue exists");
    } catch (IOException error) {
      expect(((AMQP.Channel.Close) ((ShutdownSignalException) error.getCause()).getReason()).getReplyCode(), 404);
    }
  }

  static void transactionAndHeaders(Channel channel) throws Exception {
    Map<String, Object> headers = Map.of("byte", (byte) -1, "short", (short) 2, "int", 3, "long", 4L, "float", 0.5f,
        "double", 0.25, "decimal", new BigDecimal("1.5"), "date", new Date(1000), "list", List.of(true, 1));
    String queue = channel.queueDeclare().getQueue();
    channel.txSelect();
    channel.basicPublish("", queue, null, new byte[0]);
    channel.txRollback();
    channel.basicPublish("", queue, new AMQP.BasicProperties.Builder().headers(headers).build(), new byte[0]);
    channel.txCommit();
    expect(channel.basicGet(queue, true).getProps().getHeaders(), headers);
  }
}
