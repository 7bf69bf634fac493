package io.mirrorctl.dlm;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome.Granted;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.ChannelSettings;
import io.mirrorctl.dlm.message.ClusterMessage;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.message.Delivery;
import io.mirrorctl.dlm.message.Envelope;
import io.mirrorctl.dlm.message.LockspaceChannel;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

/** A test node that records the events that it receives. */
final class RecordingNode implements MembershipListener, LockspaceListener, AutoCloseable {
  final LockManager manager;
  final LockspaceChannel warehouse;
  final List<ClusterMessage> received = new CopyOnWriteArrayList<>();
  final List<String> haltReasons = new CopyOnWriteArrayList<>();

  RecordingNode(
      ZooKeeperOptions cluster,
      int number,
      ChannelSettings settings,
      Function<Envelope, CompletableFuture<Answer>> answer)
      throws IOException {
    this(cluster, number, "warehouse", settings, answer);
  }

  RecordingNode(ZooKeeperOptions cluster, int number, String lockspace) throws IOException {
    this(
        cluster,
        number,
        lockspace,
        ChannelSettings.DEFAULT,
        _ -> CompletableFuture.completedFuture(new Answer.Accepted()));
  }

  private RecordingNode(
      ZooKeeperOptions cluster,
      int number,
      String lockspace,
      ChannelSettings settings,
      Function<Envelope, CompletableFuture<Answer>> answer)
      throws IOException {
    manager = LockManager.join(cluster, MemberSettings.of(number), this);
    warehouse =
        manager.channel(
            lockspace,
            settings,
            this,
            envelope -> {
              received.add(envelope.message());
              return answer.apply(envelope);
            });
  }

  RecordingNode(ZooKeeperOptions cluster, int number) throws IOException {
    this(cluster, number, ChannelSettings.DEFAULT);
  }

  RecordingNode(ZooKeeperOptions cluster, int number, ChannelSettings settings) throws IOException {
    this(cluster, number, settings, _ -> CompletableFuture.completedFuture(new Answer.Accepted()));
  }

  CompletableFuture<Delivery> send(long number) {
    return warehouse
        .channel()
        .send(new ChangeCapacity(number))
        .outcome()
        .orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS);
  }

  @Override
  public CompletionStage<Void> halted(HaltCode code, String text) {
    haltReasons.add(code + ": " + text);
    return CompletableFuture.completedFuture(null);
  }

  @Override
  public void halted(String reason) {
    haltReasons.add("lockspace: " + reason);
  }

  @Override
  public void close() {
    manager.close();
  }

  static void convert(Lock lock, LockMode mode) {
    assertThat(lock.convert(mode).join()).isInstanceOf(Granted.class);
  }
}
