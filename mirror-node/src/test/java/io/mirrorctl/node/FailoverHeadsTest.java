package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.TestTls;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.IscsiHosts.Host;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetStatus;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests, from the initiators' point of view, cluster nodes that serve the iSCSI targets one node at
 * a time.
 */
class FailoverHeadsTest {
  private static final String TARGET = IscsiHosts.TARGET;

  @TempDir private Path directory;
  private IscsiHosts hosts;

  @BeforeEach
  void start() throws Exception {
    hosts = new IscsiHosts(directory, false);
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  /** Starts the first node, with a target that all initiators may use. */
  private Host startFirstHead() throws Exception {
    return hosts.startWithTarget(Optional.empty());
  }

  @Tag("slow")
  @Test
  void theNextHeadHasTargetsReservationsAndDataOfOneThatDied() throws Exception {
    Host a = startFirstHead();
    Host b = hosts.start("b");
    assertThat(b.node.iscsiAddresses()).isEmpty();
    assertThat(b.node.readyLine()).contains("iscsi= iscsi-head=a");
    assertThatThrownBy(() -> b.change(new TargetChangeRequest.Delete(TARGET)))
        .hasMessageContaining("a serves them");

    int written = 0;
    try (PlainInitiator initiator = PlainInitiator.login(a.awaitPortal())) {
      initiator.reserve(7);
      Thread killer = Thread.ofVirtual().start(a.node::kill);
      try {
        while (true) {
          initiator.write(written % 1000, written / 1000 + 1);
          written++;
        }
      } catch (IOException e) {
        killer.join();
      }
    }

    try (PlainInitiator initiator = PlainInitiator.login(b.awaitPortal())) {
      assertThat(initiator.keys()).containsExactly(7L);
      assertThat(initiator.holder()).containsExactly(7L);
      for (int i = Math.max(0, written - 1000); i < written; i++) {
        assertThat(initiator.read(i % 1000))
            .as("write %d", i)
            .isBetween(i / 1000 + 1, i / 1000 + 2);
      }
      initiator.write(0, 1);
    }
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> {
          TargetStatus target = b.node.execute(new NodeRequest.Targets()).getFirst();
          assertThat(target.head()).contains("b");
          assertThat(target.luns()).hasSize(1);
        });
  }

  /** Sends commands to one head repeatedly, over a single session for as long as that lasts. */
  private static final class Prober implements AutoCloseable {
    private final Host host;
    private final AtomicBoolean stopping = new AtomicBoolean();
    private final Thread thread;

    /**
     * The time at which the last successful command was sent, and the time of the first response.
     */
    private final AtomicLong lastSent = new AtomicLong(Long.MIN_VALUE);

    private final AtomicLong firstResponseAt = new AtomicLong(Long.MAX_VALUE);

    Prober(Host host) {
      this.host = host;
      this.thread = Thread.ofPlatform().start(this::run);
    }

    private void run() {
      while (!stopping.get()) {
        pause();
        List<Endpoint> portals = host.node.iscsiAddresses();
        if (portals.isEmpty()) {
          continue;
        }
        try (PlainInitiator initiator = PlainInitiator.login(portals.getFirst())) {
          while (!stopping.get()) {
            long sent = System.nanoTime();
            initiator.testReady();
            firstResponseAt.compareAndSet(Long.MAX_VALUE, System.nanoTime());
            lastSent.set(sent);
            pause();
          }
        } catch (IOException | AssertionError e) {
          // The head is no longer serving, or not yet.
        }
      }
    }

    private static void pause() {
      Uninterruptibles.sleepUninterruptibly(Duration.ofMillis(1));
    }

    void awaitResponse() {
      await().atMost(TestTimeout.AFTER).until(() -> firstResponseAt.get() != Long.MAX_VALUE);
    }

    @Override
    public void close() {
      stopping.set(true);
      Uninterruptibles.joinUninterruptibly(thread);
    }
  }

  /**
   * Injects a fault into the active head, and checks that it gives no response once the other head
   * has responded.
   */
  private static void handOver(Host from, Host to, Runnable fault, Runnable heal) {
    try (var old = new Prober(from);
        var next = new Prober(to)) {
      old.awaitResponse();
      fault.run();
      next.awaitResponse();
      heal.run();
      await().atMost(TestTimeout.AFTER).until(() -> hasRejoined(from));
      assertThat(old.lastSent.get()).isLessThan(next.firstResponseAt.get());
    }
  }

  private static boolean hasRejoined(Host host) {
    try {
      return host.node.execute(new NodeRequest.Members()).state().startsWith("up");
    } catch (IOException e) {
      return false;
    }
  }

  @Tag("slow")
  @Test
  void onlyOneHeadServesAtATime() throws Exception {
    Host a = startFirstHead();
    Host b = hosts.start("b");

    handOver(a, b, a.link::cut, a.link::restore);
    handOver(
        b,
        a,
        () -> {
          b.clock.pause();
          b.link.cut();
        },
        () -> {
          b.link.restore();
          b.clock.resume();
        });
  }

  /** Returns the failure of an NBD client that tries to write, or empty if it may write. */
  private static Optional<IoFailure> tryWrite(NbdUri export) throws IOException {
    try (NbdDevice device = NbdDevice.connect(export, NbdClientConfig.DEFAULT, Env.system())) {
      device.write(0, ByteBuffer.allocate(4096), Set.of());
      return Optional.empty();
    } catch (DeviceException e) {
      return Optional.of(e.failure());
    }
  }

  @Tag("slow")
  @Test
  void nbdClientsCannotWriteToALunMappedWhileTheirNodeWasHalted() throws Exception {
    Host a = startFirstHead();
    a.change(new TargetChangeRequest.Unmap(TARGET, 0));
    Host b = hosts.start("b");
    Endpoint address = b.node.export(new Endpoint.Unix(directory.resolve("nbd"))).getFirst();
    NbdUri export = new NbdUri(false, address, "vol", Optional.empty());

    b.link.cut();
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> b.node.execute(new NodeRequest.Status()).getFirst().state().equals("halted"));
    a.change(IscsiHosts.map());
    b.link.restore();
    Optional<IoFailure> first = tryWrite(export);
    while (first.equals(Optional.of(IoFailure.GONE))) {
      first = tryWrite(export);
    }
    assertThat(first).as("once the array is back").contains(IoFailure.READ_ONLY);
  }

  private static boolean isOpen(Endpoint.Tcp address) {
    try (var _ = new Socket(address.host(), address.port())) {
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  @Tag("slow")
  @Test
  void aNodeThatWaitsForTheArrayOfALunCanBeStopped() throws Exception {
    startFirstHead().node.close();
    var nbd = new Endpoint.Tcp("127.0.0.1", FreePorts.next());
    NodeConfig withoutArrays =
        NodeConfig.of(ClusterConfig.of("test", "b", hosts.zookeeper()))
            .withNbd(nbd)
            .withTls(TestTls.server())
            .withTargets(IscsiHosts.PORTAL);
    // Opening the export is the last step before the node waits.
    assertThatThrownBy(
            () -> NodeDaemon.start(withoutArrays, Env.system(), () -> isOpen(nbd)).close())
        .isInstanceOf(InterruptedIOException.class);
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aHeadThatLeavesItsClusterFailsNoCommand(boolean shutdown) throws Exception {
    Host a = startFirstHead();
    Host b = hosts.start("b");
    try (PlainInitiator initiator = PlainInitiator.login(a.awaitPortal())) {
      initiator.write(0, 1);
      var leaving = new FutureTask<>(() -> a.node.execute(new NodeRequest.Leave(shutdown)));
      Thread _ = Thread.ofVirtual().start(leaving);
      assertThatThrownBy(
              () -> {
                while (true) {
                  writeIgnoringBusy(initiator);
                }
              })
          .isInstanceOf(IOException.class)
          .hasMessageNotContaining("status"); // The connection has been closed.
      var _ = leaving.get();
    }
    try (PlainInitiator initiator = PlainInitiator.login(b.awaitPortal())) {
      initiator.write(0, 2);
    }
    assertThat(a.node.iscsiAddresses()).isEmpty();
  }

  @Test
  void theArrayOfALunIsNotStoppedForAChangeWhileInitiatorsAreConnected() throws Exception {
    Host a = startFirstHead();
    var bitmap =
        new NodeRequest.ChangeBitmap(
            "vol", BitmapKind.INTERNAL, OptionalLong.empty(), OptionalInt.empty(), false);
    try (PlainInitiator initiator = PlainInitiator.login(a.awaitPortal())) {
      assertThatThrownBy(() -> a.node.execute(bitmap))
          .hasMessageContaining("vol")
          .hasMessageContaining("is LUN 0 of " + TARGET)
          .hasMessageContaining("log out of the target on that host first");
      initiator.write(0, 1);
    }
    assertThatThrownBy(() -> a.node.execute(new NodeRequest.ChangeLogicalBlocks("vol", 4096)))
        .hasMessageContaining("run mirrorctl target unmap %s 0 first".formatted(TARGET));
  }

  /** BUSY asks the initiator to send the command again. */
  private static void writeIgnoringBusy(PlainInitiator initiator) throws IOException {
    try {
      initiator.write(0, 1);
    } catch (IOException e) {
      if (!("status " + ScsiStatus.BUSY.code()).equals(e.getMessage())) {
        throw e;
      }
    }
  }
}
