import io.grpc.*;
import io.grpc.stub.*;
import java.util.Set;
import java.util.concurrent.*;
import varve.v1.Group.*;
import varve.v1.GroupServiceGrpc;

/** Prints each record of a topic at least once, as a member of a group: Consume ADDRESS TOPIC GROUP */
public class Consume implements StreamObserver<ConsumeGroupReply> {
  static final Set<Status.Code> TRANSIENT = Set.of(Status.Code.UNAVAILABLE, Status.Code.INTERNAL, Status.Code.ABORTED);
  final BlockingQueue<ConsumeGroupRequest> reports = new LinkedBlockingQueue<>();
  volatile Status end;
  volatile boolean answered;

  @Override public void onNext(ConsumeGroupReply reply) {
    answered = true;
    if (reply.hasGap()) System.err.println(reply.getGap().getMessage());
    if (reply.hasWarning()) System.err.println(reply.getWarning().getMessage());
    for (var record : reply.getRecordsList()) {
      System.out.println(reply.getPartition() + " " + record.getOffset() + " " + record.getValue().toStringUtf8());
    }
    if (System.out.checkError()) throw new IllegalStateException("the records were not printed");
    reports.add(ConsumeGroupRequest.newBuilder().addProcessed(reply.getId()).build()); // The broker commits only after this.
  }

  @Override public void onError(Throwable error) { end = Status.fromThrowable(error); }

  @Override public void onCompleted() { end = Status.OK; }

  /** Sends the reports, or else heartbeats. The blocking stub is no option: its write() can hang when the call fails. */
  Status run(Channel channel, ConsumeGroupOpen open) throws InterruptedException {
    var requests = GroupServiceGrpc.newStub(channel).consumeGroup(this);
    requests.onNext(ConsumeGroupRequest.newBuilder().setOpen(open).build());
    long begun = System.nanoTime();
    do {
      if (!answered && System.nanoTime() - begun > TimeUnit.SECONDS.toNanos(25)) {
        requests.onError(new TimeoutException()); // nginx notices a hung broker only after its first reply.
        return Status.UNAVAILABLE.withDescription("no reply in 25 s");
      }
      var report = reports.poll(2, TimeUnit.SECONDS);
      requests.onNext(report != null ? report : ConsumeGroupRequest.getDefaultInstance());
    } while (end == null);
    return end;
  }

  public static void main(String[] args) throws StatusException, InterruptedException {
    var headers = new Metadata();
    headers.put(Metadata.Key.of("varve-heartbeats", Metadata.ASCII_STRING_MARSHALLER), "true");
    var channel = Grpc.newChannelBuilder(args[0], InsecureChannelCredentials.create())
        .keepAliveTime(20, TimeUnit.SECONDS) // The broker's host can vanish.
        .maxInboundMessageSize(64 << 20).intercept(MetadataUtils.newAttachHeadersInterceptor(headers)).build();
    var open = ConsumeGroupOpen.newBuilder().setGroup(args[2]).setSubscription(Subscription.newBuilder().addTopics(args[1]));
    while (true) { // The broker behind the address may fail.
      Status end = new Consume().run(channel, open.build());
      if (!TRANSIENT.contains(end.getCode())) throw end.asException();
      System.err.println("calling again: " + end.getDescription());
    }
  }
}
