package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.IscsiHosts.Host;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests that no NBD client of any node can write to an array that is a LUN. */
class NbdWritersTest {
  private static final String TARGET = IscsiHosts.TARGET;
  private static final int ROUNDS = 5;

  /** The nodes that serve the target. */
  enum Served {
    BY_ONE,
    BY_ALL;

    Optional<IscsiTargetMultipathMode> mode() {
      return this == BY_ONE
          ? Optional.empty()
          : Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE);
    }
  }

  @TempDir private Path directory;
  private IscsiHosts hosts;
  private Host a;
  private Host b;
  private NbdUri export;

  private void start(Served served) throws Exception {
    hosts = new IscsiHosts(directory, served == Served.BY_ALL);
    a = hosts.startWithTarget(served.mode());
    b = hosts.start("b");
    a.change(new TargetChangeRequest.Unmap(TARGET, 0));
    Endpoint address = b.node.export(new Endpoint.Unix(directory.resolve("nbd"))).getFirst();
    export = new NbdUri(false, address, "vol", Optional.empty());
    awaitWritable(); // The node may learn only later that there is no LUN.
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  private NbdDevice connect() throws IOException {
    return NbdDevice.connect(export, NbdClientConfig.DEFAULT, Env.system());
  }

  /** Connects a client, or returns empty if the export is read-only. */
  private Optional<NbdDevice> connectIfWritable() throws IOException {
    try {
      return Optional.of(connect());
    } catch (DeviceException e) {
      assertThat(e.failure()).as(e.getMessage()).isEqualTo(IoFailure.READ_ONLY);
      return Optional.empty();
    }
  }

  private void awaitWritable() {
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> {
          Optional<NbdDevice> writer = connectIfWritable();
          if (writer.isPresent()) {
            writer.get().close();
          }
          return writer.isPresent();
        });
  }

  private boolean tryMap() throws IOException {
    try {
      a.change(IscsiHosts.map());
      return true;
    } catch (CommandException e) {
      assertThat(e)
          .hasMessageContaining("is writable by connected NBD clients")
          .hasMessageContaining("to b");
      return false;
    }
  }

  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void anArrayCanBeMappedOnceNoOtherNodeHasNbdWriters(Served served) throws Exception {
    start(served);
    try (NbdDevice writer = connect()) {
      assertThatThrownBy(() -> a.change(IscsiHosts.map()))
          .hasMessageContaining("vol is writable by connected NBD clients (to b)");
      writer.write(0, ByteBuffer.allocate(4096), Set.of());
      connect().close();
    }
    // This holds once the other node has noticed that the clients have disconnected.
    await().until(this::tryMap);
    assertThat(connectIfWritable()).isEmpty();
    try (PlainInitiator initiator = PlainInitiator.loginWithRetries(a.awaitPortal())) {
      initiator.write(0, 1);
    }

    a.change(new TargetChangeRequest.Unmap(TARGET, 0));
    awaitWritable();
  }

  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void aClientThatRacesWithALunIsReadOnlyOrPreventsTheMapping(Served served) throws Exception {
    start(served);
    for (int i = 0; i < ROUNDS; i++) {
      // The change takes some time to propagate.
      long delay = TimeUnit.MILLISECONDS.toNanos(5L * i);
      var begin = new CyclicBarrier(2);
      var client =
          new FutureTask<>(() -> {
            begin.await();
            LockSupport.parkNanos(delay);
            return connectIfWritable();
          });
      Thread _ = Thread.ofVirtual().start(client);
      begin.await();
      boolean mapped = tryMap();
      Optional<NbdDevice> writer = client.get();
      assertThat(mapped && writer.isPresent()).as("both, in round %d", i).isFalse();
      if (writer.isPresent()) {
        writer.get().close();
      }
      if (mapped) {
        a.change(new TargetChangeRequest.Unmap(TARGET, 0));
        awaitWritable();
      }
    }
  }

  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void aWriterOfADeadNodeDoesNotBlockAMapping(Served served) throws Exception {
    start(served);
    try (NbdDevice _ = connect()) {
      assertThat(tryMap()).isFalse();
      b.kill();
      await().atMost(TestTimeout.AFTER).until(this::tryMap);
    }
    try (PlainInitiator initiator = PlainInitiator.loginWithRetries(a.awaitPortal())) {
      initiator.write(0, 1);
    }
  }
}
