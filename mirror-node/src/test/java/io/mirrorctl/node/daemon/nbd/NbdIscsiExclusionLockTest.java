package io.mirrorctl.node.daemon.nbd;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.server.ExportWriteAccessLock.Decision;
import io.mirrorctl.node.daemon.arrays.ArrayUser;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class NbdIscsiExclusionLockTest {
  @TempDir Path directory;
  private final List<ArrayUser> nodes = new ArrayList<>();
  private EmbeddedZooKeeper server;
  private NbdIscsiExclusionLock a;
  private NbdIscsiExclusionLock b;

  @BeforeEach
  void start() throws Exception {
    server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
    a = lock(1);
    b = lock(2);
  }

  @AfterEach
  void stop() {
    nodes.forEach(ArrayUser::close);
    server.close();
  }

  private NbdIscsiExclusionLock lock(int number) throws Exception {
    var node = new ArrayUser(server, number);
    nodes.add(node);
    return new NbdIscsiExclusionLock(node.lockspace(), "n%d"::formatted, Env.system());
  }

  @Test
  void disconnectedClientsDoNotBlockALun() throws Exception {
    assertThat(a.acquire(TestTimeout.AFTER)).isEqualTo(Decision.GRANTED);
    assertThat(b.acquire(TestTimeout.AFTER)).isEqualTo(Decision.GRANTED);
    a.leave();
    b.leave();

    a.reserveForLun();
    await().atMost(TestTimeout.AFTER).until(a::isReserved);
    b.reserveForLun();
    assertThat(b.acquire(TestTimeout.AFTER)).isEqualTo(Decision.DENIED);

    b.release();
    a.release();
    await().atMost(TestTimeout.AFTER).until(() -> !a.isReserved());
    assertThat(b.acquire(TestTimeout.AFTER)).isEqualTo(Decision.GRANTED);
  }

  @Test
  void allNodesReserveALunOnceTheLastWriterDisconnects() throws Exception {
    assertThat(b.acquire(TestTimeout.AFTER)).isEqualTo(Decision.GRANTED);
    assertThat(b.acquire(TestTimeout.AFTER)).isEqualTo(Decision.GRANTED);
    a.reserveForLun();
    b.reserveForLun();
    assertThat(b.acquire(TestTimeout.AFTER)).isEqualTo(Decision.DENIED);
    b.leave();
    assertThat(a.awaitReserved()).containsExactly("n2");

    b.leave();
    await().atMost(TestTimeout.AFTER).until(() -> a.isReserved() && b.isReserved());
  }

  @Test
  void aClientThatConnectsWhileALunIsRefusedMayWriteAfterwards() throws Exception {
    NbdIscsiExclusionLock c = lock(3);
    assertThat(b.acquire(TestTimeout.AFTER)).isEqualTo(Decision.GRANTED);
    a.reserveForLun();
    assertThat(a.awaitReserved()).containsExactly("n2");
    var client = new FutureTask<>(() -> c.acquire(TestTimeout.AFTER));
    Thread waiting = Thread.ofPlatform().start(client);
    await().atMost(TestTimeout.AFTER).until(() -> waiting.getState() == Thread.State.WAITING);

    a.release();
    assertThat(client.get()).isEqualTo(Decision.GRANTED);
  }

  @Tag("slow")
  @Test
  void aNodeThatDiesBeforeMappingALunBlocksNoWriter() throws Exception {
    a.reserveForLun();
    await().atMost(TestTimeout.AFTER).until(a::isReserved);
    nodes.getFirst().die();
    assertThat(b.acquire(TestTimeout.AFTER)).isEqualTo(Decision.GRANTED);
  }

  @Test
  void aWaitingClientLearnsOfALunWhenTheNodeDoes() throws Exception {
    a.reserveForLun();
    await().atMost(TestTimeout.AFTER).until(a::isReserved);
    var client = new FutureTask<>(() -> b.acquire(TestTimeout.AFTER));
    Thread waiting = Thread.ofPlatform().start(client);
    await().atMost(TestTimeout.AFTER).until(() -> waiting.getState() == Thread.State.WAITING);

    b.reserveForLun();
    assertThat(client.get()).isEqualTo(Decision.DENIED);
  }
}
