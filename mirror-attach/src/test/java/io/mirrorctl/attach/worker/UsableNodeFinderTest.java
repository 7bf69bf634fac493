package io.mirrorctl.attach.worker;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.reflect.Reflection;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import io.mirrorctl.nbd.server.ExportWriteAccessLock;
import io.mirrorctl.nbd.server.TestServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Searches for a node against a real NBD server. */
@Timeout(TestTimeout.SECONDS)
class UsableNodeFinderTest {
  private static final int BYTES = 1 << 20;

  private final SimDisk disk = new SimDisk("disk", BYTES);
  private final TestServer server = TestServer.start().with("vol", disk);
  private final List<String> waitReasons = new ArrayList<>();

  @AfterEach
  void stopServer() {
    server.close();
  }

  private UsableNodeFinder finder(String... exports) throws IOException {
    var config =
        new WorkerConfig(
            Stream.of(exports).map(server::uri).map(NbdUri::parse).toList(),
            NbdClientTls.DEFAULT,
            new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1"),
            Optional.empty(),
            "",
            new AttachedDeviceGeometry(BYTES, 512, true),
            true,
            Path.of("log"));
    assertThat(WorkerConfig.decode(config.encode())).isEqualTo(config);
    return new UsableNodeFinder(config, StallTolerantClock.env());
  }

  private NonBlockingNbdConnection connect() throws Exception {
    return finder("vol").reattach(0, BYTES, waitReasons::add).connection();
  }

  @Test
  void anArrayThatHasShrunkIsNotUsed() {
    assertThatThrownBy(() ->
            finder("vol")
                .reattach(
                    0,
                    2 * BYTES,
                    reason -> {
                      throw new IllegalStateException(reason);
                    }))
        .hasMessageContaining("instead of " + 2 * BYTES);
  }

  /** This is the refusal after a reset of ZooKeeper, and it is longer than 200 characters. */
  @Test
  void aLongPermanentRefusalEndsTheSearchAndIsReportedWhole() {
    String refusal =
        ExclusiveClientAttachLock.Claim.NONE
            .refusalReason(
                new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1"),
                true,
                _ -> Optional.empty())
            .orElseThrow();
    ExclusiveClientAttachLock delegate = ExclusiveClientAttachLock.processLocal();
    ExclusiveClientAttachLock lock =
        Reflection.newProxy(
            ExclusiveClientAttachLock.class,
            (_, method, arguments) ->
                method.getName().equals("acquire")
                    ? Optional.of(refusal)
                    : method.invoke(delegate, arguments));
    server.exports.add("reset", disk, "", false, lock, ExportWriteAccessLock.ALLOW_ALL);

    assertThatThrownBy(() ->
            finder("reset")
                .reattach(
                    0,
                    BYTES,
                    reason -> {
                      throw new IllegalStateException(reason);
                    }))
        .isInstanceOf(IOException.class)
        .hasMessageContaining(refusal);
  }

  @Test
  void aNodeWithoutTheArrayIsSkipped() throws Exception {
    var found = finder("missing", "vol").reattach(0, BYTES, waitReasons::add);
    found.connection().close();

    assertThat(found.node()).isOne();
  }

  @Test
  void aNodeThatHasRefusedANewClientIsRetriedWhileAnotherIsSilent() throws Exception {
    try (var silent = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
      NbdUri live = NbdUri.parse(server.uri("vol"));
      NbdUri dead = NbdUri.parse("nbd://127.0.0.1:" + silent.getLocalPort() + "/vol");
      var attempts = new AtomicInteger();

      UsableNodeFinder.Found<NbdUri> found =
          UsableNodeFinder.attach(
              List.of(live, dead),
              NbdClientTls.DEFAULT,
              (node, _) -> {
                if (node.equals(dead) || attempts.incrementAndGet() == 1) {
                  throw new IOException("the old holder has not been declared dead");
                }
                return node;
              },
              StallTolerantClock.env());

      assertThat(found.connection()).isEqualTo(live);
    }
  }

  @Test
  void aNodeWithoutDisksIsRetriedWithBackoff() throws Exception {
    var failures = new AtomicInteger(3);
    disk.setHook(_ -> {
      if (failures.getAndDecrement() > 0) {
        throw new DeviceException(IoFailure.GONE, "the disks are offline");
      }
    });
    long start = System.nanoTime();

    connect().close();

    assertThat(waitReasons)
        .filteredOn(reason -> reason.contains("the disks are offline"))
        .hasSize(3);
    assertThat(Duration.ofNanos(System.nanoTime() - start))
        .isGreaterThan(Duration.ofMillis(50 + 100 + 200));
  }

  @Test
  void onlyADetachReleasesTheArray() throws Exception {
    connect().close();
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> server.exports.connectedHost("vol", StallTolerantClock.env()).isEmpty());
    assertThat(server.exports.attachedBy("vol")).hasValue("h1");

    connect().detach();
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> server.exports.attachedBy("vol").isEmpty());
  }

  /**
   * The node must end the old connection itself, because the TCP reset for that connection may
   * never arrive.
   */
  @Test
  void aNewConnectionEndsThePreviousOne() throws Exception {
    try (NonBlockingNbdConnection old = connect();
        var _ = connect()) {
      old.write(0, ByteBuffer.allocate(512).put(0, (byte) 1), _ -> {});

      assertThatThrownBy(() -> old.drain(TestTimeout.AFTER)).isInstanceOf(IOException.class);
      assertThat(disk.peek(0, 1)).containsOnly(0);
    }
  }
}
