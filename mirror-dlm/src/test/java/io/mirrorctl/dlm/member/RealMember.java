package io.mirrorctl.dlm.member;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** A membership on real servers, in this process. */
final class RealMember implements MembershipListener, AutoCloseable {
  private static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(30);

  /** A notification to the listener, with its wall-clock time. */
  record Notification(String what, long wallMillis) {}

  private final Loop loop;
  private final Membership membership;
  private final Consumer<String> observer;
  private final List<Notification> notifications = new CopyOnWriteArrayList<>();
  private volatile boolean ioRuns;

  /**
   * @param observer receives a copy of each notification
   */
  RealMember(
      String servers, String root, int node, Heartbeat heartbeat, Consumer<String> observer) {
    this.observer = observer;
    loop = Loop.start("member-" + node, (_, bug) -> record("bug " + bug));
    CoordinationStoreConnector connector =
        timeout ->
            ZooKeeperStore.connect(
                    ZooKeeperOptions.of(servers, root)
                        .withSessionTimeout(timeout)
                        .withConnectTimeout(CONNECT_TIMEOUT),
                    loop)
                .thenApply(Store.class::cast);
    membership =
        Membership.of(
            MemberSettings.of(node).with(heartbeat),
            MemberPorts.of(loop, Env.system(), connector, this));
  }

  Membership membership() {
    return membership;
  }

  List<Notification> notifications() {
    return notifications;
  }

  boolean hasReceived(String what) {
    return notifications.stream().anyMatch(h -> h.what().startsWith(what));
  }

  /** Returns the time of the first matching notification after {@code afterMillis}. */
  long firstReceivedAt(String what, long afterMillis) {
    return notifications.stream()
        .filter(h -> h.what().startsWith(what) && h.wallMillis() > afterMillis)
        .mapToLong(Notification::wallMillis)
        .findFirst()
        .orElseThrow(
            () -> new AssertionError("no notification \"" + what + "\" in " + notifications));
  }

  boolean mayWrite() {
    return ioRuns && membership.lease().isValid();
  }

  JoinResult join() {
    return awaitResult(membership.join(Duration.ofSeconds(60)));
  }

  static <T> T awaitResult(CompletableFuture<T> future) {
    return future.orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join();
  }

  private CompletionStage<Void> record(String what) {
    notifications.add(new Notification(what, System.currentTimeMillis()));
    observer.accept(what);
    return CompletableFuture.completedFuture(null);
  }

  @Override
  public void nodeUp(Incarnation incarnation, long epoch) {
    var _ = record("up " + incarnation.node());
  }

  @Override
  public void nodeDown(Incarnation incarnation, boolean clean, long epoch) {
    var _ = record((clean ? "left " : "died ") + incarnation.node());
  }

  @Override
  public CompletionStage<Void> holdIo(HoldCause cause) {
    ioRuns = false;
    return record("hold " + cause);
  }

  @Override
  public CompletionStage<Void> resumeIo() {
    ioRuns = true;
    return record("resume");
  }

  @Override
  public CompletionStage<Void> cleanUpFirst(Set<Incarnation> dead, long epoch) {
    return record("clean-up 1 " + dead.stream().map(Incarnation::node).sorted().toList());
  }

  @Override
  public CompletionStage<Void> halted(HaltCode code, String text) {
    ioRuns = false;
    return record("halted " + code + " " + text);
  }

  @Override
  public void close() {
    membership.close();
    loop.close();
  }
}
