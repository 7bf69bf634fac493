package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.SharedRanges.Visit;
import io.mirrorctl.dlm.lock.BlockingCallback;
import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.InterruptedIOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests event orders that a real lock manager produces only occasionally. */
class ClusterRangeLockTest {
  private static final int SMALL = 4096;

  /** A request to the lock manager that has no response yet. */
  private record PendingRequest(
      LockMode mode, BlockingCallback owner, CompletableFuture<LockOutcome> answer) {
    void grant() {
      answer.complete(
          mode == LockMode.NL
              ? new LockOutcome.Released()
              : new LockOutcome.Granted(new Grant(mode, ValueBlock.ZERO, 0, 0, Map.of())));
    }
  }

  private final BlockingQueue<PendingRequest> requests = new LinkedBlockingQueue<>();
  private volatile boolean unfinished;
  private final ClusterRangeLock range = new ClusterRangeLock(ScriptedLock::new, () -> unfinished);

  private final class ScriptedLock implements Lock {
    private final BlockingCallback blocking;

    private ScriptedLock(BlockingCallback blocking) {
      this.blocking = blocking;
    }

    private CompletableFuture<LockOutcome> enqueue(LockMode mode) {
      var answer = new CompletableFuture<LockOutcome>();
      requests.add(new PendingRequest(mode, blocking, answer));
      return answer;
    }

    @Override
    public CompletableFuture<LockOutcome> convert(LockRequest request) {
      return enqueue(request.mode());
    }

    @Override
    public CompletableFuture<LockOutcome> unlock() {
      return enqueue(LockMode.NL);
    }

    @Override
    public String resource() {
      throw new UnsupportedOperationException();
    }

    @Override
    public Optional<LockMode> granted() {
      throw new UnsupportedOperationException();
    }

    @Override
    public void convert(LockRequest request, Consumer<LockOutcome> done) {
      throw new UnsupportedOperationException();
    }

    @Override
    public void cancel() {
      throw new UnsupportedOperationException();
    }

    @Override
    public CompletableFuture<ValueBlock> read() {
      throw new UnsupportedOperationException();
    }

    @Override
    public CompletableFuture<LockOutcome> unlock(Bytes value) {
      throw new UnsupportedOperationException();
    }
  }

  /** A client that enters the range and stays until it is asked to exit. */
  private final class Client {
    private final CompletableFuture<Throwable> outcome = new CompletableFuture<>();
    private final Thread thread;

    Client(LockMode mode) {
      thread =
          Thread.ofPlatform()
              .start(() -> {
                try {
                  range.enter(mode, SMALL);
                  outcome.complete(null);
                } catch (Exception e) {
                  outcome.complete(e);
                }
              });
    }

    boolean hasEntered() {
      return outcome.isDone() && outcome.join() == null;
    }

    Client awaitEntered() {
      await().until(this::hasEntered);
      return this;
    }

    Client awaitWaiting() {
      await().until(() -> thread.getState() == Thread.State.WAITING);
      return this;
    }
  }

  /** Lets a writer enter the range. */
  private PendingRequest enterWriter() throws InterruptedException {
    Client writer = new Client(LockMode.PW);
    PendingRequest grant = next(LockMode.PW);
    grant.grant();
    writer.awaitEntered();
    return grant;
  }

  private PendingRequest next(LockMode mode) throws InterruptedException {
    PendingRequest next = requests.poll(TestTimeout.SECONDS, TimeUnit.SECONDS);
    assertThat(next).as("a request for %s", mode).isNotNull();
    assertThat(next.mode()).isEqualTo(mode);
    return next;
  }

  @Test
  void aRequestDuringAReleaseWaitsUntilTheLockIsReacquired() throws Exception {
    Client first = new Client(LockMode.PR);
    next(LockMode.PR).grant();
    first.awaitEntered();
    range.exit();
    Client writer = new Client(LockMode.PW).awaitWaiting();
    PendingRequest release = next(LockMode.NL);
    writer.thread.interrupt();
    assertThat(writer.outcome.get(TestTimeout.SECONDS, TimeUnit.SECONDS))
        .isInstanceOf(InterruptedIOException.class);

    Client reader = new Client(LockMode.PR).awaitWaiting();
    release.grant();
    assertThat(reader.hasEntered()).isFalse();
    next(LockMode.PR).grant();
    reader.awaitEntered();
  }

  @Test
  void onlyEarlierWaitersAreAdmittedBeforeTheLockIsHandedOver() throws Exception {
    Client first = new Client(LockMode.PW).awaitWaiting();
    PendingRequest grant = next(LockMode.PW);
    grant.owner().blocking(LockMode.PW); // Another node queues behind this one.
    grant.grant();
    first.awaitEntered();
    Client second = new Client(LockMode.PW).awaitWaiting();
    assertThat(requests).isEmpty();
    range.exit();
    next(LockMode.NL).grant();
    PendingRequest again = next(LockMode.PW);
    assertThat(again.owner()).as("of a new lock").isNotNull();
    assertThat(second.hasEntered()).isFalse();
    again.grant();
    second.awaitEntered();
  }

  @Test
  void aWriterBecomesAReaderWhenAnotherNodeWantsToRead() throws Exception {
    PendingRequest grant = enterWriter();
    grant.owner().blocking(LockMode.PR);
    assertThat(requests).isEmpty();
    range.exit();
    next(LockMode.PR).grant();
    new Client(LockMode.PR).awaitEntered();
  }

  @Test
  void aClosedRangeStillReleasesItsLockToAnotherNode() throws Exception {
    PendingRequest grant = enterWriter();
    range.close("the array is stopped");
    grant.owner().blocking(LockMode.PW);
    assertThat(requests).isEmpty();
    range.exit();
    next(LockMode.NL).grant();
    assertThat(new Client(LockMode.PR).outcome.get(TestTimeout.SECONDS, TimeUnit.SECONDS))
        .isInstanceOf(DeviceException.class)
        .hasMessageContaining("stopped");
    assertThat(requests).isEmpty();
  }

  @Test
  void aWaiterIsNotifiedThatTheLockCannotBeAcquired() throws Exception {
    Client writer = new Client(LockMode.PW);
    next(LockMode.PW).answer().complete(new LockOutcome.Halted("the session is over"));
    assertThat(writer.outcome.get(TestTimeout.SECONDS, TimeUnit.SECONDS))
        .hasMessageContaining("the session is over");
  }

  @Test
  void aNodeThatCannotReleaseALockSendsNoMoreRequests() throws Exception {
    PendingRequest grant = enterWriter();
    grant.owner().blocking(LockMode.PW);
    Client reader = new Client(LockMode.PR).awaitWaiting();
    range.exit();
    next(LockMode.NL).answer().complete(new LockOutcome.Halted("the session is over"));
    assertThat(reader.outcome.get(TestTimeout.SECONDS, TimeUnit.SECONDS))
        .hasMessageContaining("the session is over");
    assertThat(requests).isEmpty();
  }

  @Test
  void forwardedRequestsAreServedUntilTheyOutnumberLocalOnes() throws Exception {
    assertThat(range.admitForwarded(LockMode.PR, SMALL))
        .as("without the lock")
        .isEqualTo(Visit.REFUSED);
    PendingRequest grant = enterWriter();

    assertThat(IntStream.range(0, 1000).mapToObj(_ -> remoteThenLocalRequest(SMALL)))
        .containsOnly(Visit.SERVED);
    List<Visit> more = IntStream.range(0, 100).mapToObj(_ -> remoteRequest(SMALL)).toList();
    assertThat(more.getFirst()).isEqualTo(Visit.SERVED);
    assertThat(more.getLast()).isEqualTo(Visit.LAST);

    grant.owner().blocking(LockMode.PW); // The other node takes the range now.
    assertThat(range.admitForwarded(LockMode.PR, SMALL)).isEqualTo(Visit.REFUSED);
  }

  @ParameterizedTest
  @CsvSource({"4, 64", "16, 32", "128, 7"})
  void largerRequestsMoveTheRangeSooner(int kibibytes, int visits) throws Exception {
    int bytes = kibibytes << 10;
    var _ = enterWriter();

    assertThat(IntStream.range(0, 1000).mapToObj(_ -> remoteThenLocalRequest(bytes)))
        .as("while this node uses it as much")
        .containsOnly(Visit.SERVED);
    assertThat(IntStream.range(1, visits).mapToObj(_ -> remoteRequest(bytes)))
        .containsOnly(Visit.SERVED);
    assertThat(remoteRequest(bytes)).isEqualTo(Visit.LAST);
  }

  @PlantsBugs
  @Test
  void aScoreThatIgnoresLocalRequestsIsDetected() throws Exception {
    PlantedBug bug =
        PlantedBug.of(
            "local requests never reduce the score that hands a range to another node",
            "cluster/ClusterRangeLock",
            "forwardedPoints = Math.max(0, forwardedPoints - pointsOf(bytes));",
            "");
    String test =
        "cluster.ClusterRangeLockTest#forwardedRequestsAreServedUntilTheyOutnumberLocalOnes";

    bug.assertFoundBy(test, "LAST");
  }

  @Test
  void aRangeStaysClosedUntilADeadNodesWriteIsTakenOver() throws Exception {
    unfinished = true;
    Client writer = new Client(LockMode.PW).awaitWaiting();
    next(LockMode.PW).grant();
    range.onSlotTakenOver(); // This takeover concerns another slot.
    assertThat(range.tryEnter(LockMode.PR, SMALL)).as("entered before the takeover").isFalse();
    assertThat(writer.hasEntered()).isFalse();

    unfinished = false;
    range.onSlotTakenOver();
    writer.awaitEntered();
  }

  /** Random runs of the head simulation reach this schedule too rarely. */
  @PlantsBugs
  @Test
  void aRangeThatOpensBeforeTheTakeoverIsDetected() throws Exception {
    PlantedBug.of(
            "a range becomes accessible before the takeover of a dead head",
            "cluster/ClusterRangeLock",
            "mayBeTorn = mode != LockMode.NL && mayHaveTornWrite.getAsBoolean();",
            "")
        .assertFoundBy(
            "cluster.ClusterRangeLockTest#aRangeStaysClosedUntilADeadNodesWriteIsTakenOver",
            "entered before the takeover");
  }

  /** Simulates a request for another node, which proceeds if it is accepted. */
  private Visit remoteRequest(int bytes) {
    Visit visit = range.admitForwarded(LockMode.PW, bytes);
    assertThat(range.tryEnter(LockMode.PW, bytes)).isTrue();
    range.exit();
    return visit;
  }

  private Visit remoteThenLocalRequest(int bytes) {
    Visit visit = remoteRequest(bytes);
    assertThat(range.tryEnter(LockMode.PR, bytes)).isTrue();
    range.exit();
    return visit;
  }

  @Test
  void aRangeIsRemoteUntilThisNodeRequestsIt() throws Exception {
    assertThat(range.isElsewhere()).isTrue();
    range.acquireOnNextRequest();
    assertThat(range.isElsewhere()).isFalse();

    PendingRequest grant = enterWriter();
    assertThat(range.isElsewhere()).isFalse();
    grant.owner().blocking(LockMode.PW);
    range.exit();
    next(LockMode.NL).grant();
    assertThat(range.isElsewhere()).isTrue();

    new Client(LockMode.PR).awaitWaiting();
    assertThat(range.isElsewhere()).isFalse();
  }
}
