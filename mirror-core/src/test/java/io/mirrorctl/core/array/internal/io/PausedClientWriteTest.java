package io.mirrorctl.core.array.internal.io;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.MemberSetManagerTest;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

class PausedClientWriteTest {
  @Test
  void aWriteWhoseClientExpiresWhileIoIsPausedReachesNoMember() {
    Env env = Env.system();
    var gate = new MemberIoQuiesceGate(Ticker.systemTicker());
    var members =
        new MemberSetManager(
            MemberSetManagerTest.twoMembers(), gate, ClusterPort.singleNode(), false, env);
    var suspended = new SuspendedWriteRanges(true, Ticker.systemTicker());
    var writes =
        new MemberWriteDispatcher(
            new MirroredWriteOperation.Context(members, gate, suspended, env), _ -> {});
    var written = new AtomicInteger();
    MirroredWriteOperation write =
        writes.newWrite(
            new SectorRange(0, 8),
            MirroredWriteOperation.Durability.NONE,
            () -> {},
            _ -> written.incrementAndGet());
    var live = new AtomicBoolean(true);
    var request =
        new FutureTask<>(() ->
            new ClientLivenessCheck(live::get)
                .run(() -> {
                  write.runForClient();
                  return true;
                }));

    gate.pause();
    Thread client = Thread.ofPlatform().daemon().start(request);
    await().atMost(TestTimeout.AFTER).until(() -> client.getState() == Thread.State.WAITING);
    live.set(false);
    gate.resume();

    assertThatThrownBy(request::get).hasCauseInstanceOf(ClientLivenessCheck.ExpiredException.class);
    assertThat(written).hasValue(0);
  }
}
