package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.FencedServer;
import io.mirrorctl.nbd.NbdUri;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests two arrays that each have a disk on a server, when the servers restart at each other's
 * addresses.
 */
@Tag("slow")
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SwappedServersTest {
  private static final int BYTES = 4096;

  @TempDir Path directory;

  /** An array with one local disk and one disk on a server. */
  private final class Mirrored implements Closeable {
    private final int fill;
    private final SimDisk local;
    private final SimDisk remote;
    private final NbdDevice device;
    private final LocalMirror mirror;
    private final List<ArrayEvent> events;

    Mirrored(int fill, boolean knowsClients) throws IOException {
      this.fill = fill;
      List<SimDisk> disks = ArrayRig.newDisks(2);
      this.local = disks.get(0);
      this.remote = disks.get(1);
      try (Closeable _ = serve("first" + fill, remote, fill, knowsClients)) {
        NbdUri address = NbdUri.parse("nbd+unix:///disk?socket=" + address(fill));
        this.device =
            NbdDevice.connect(
                address, NbdClientConfig.DEFAULT.withUser("a"), StallTolerantClock.env());
        this.mirror =
            LocalMirror.assemble(
                "test", List.of(local, device), ArrayOptions.DEFAULT, StallTolerantClock.env());
        this.events = ArrayRig.record(mirror);
        ArrayRig.write(mirror, 0, fill, BYTES);
        mirror.flush();
      }
    }

    /** Starts a write, which waits for as long as the server's disk is unreachable. */
    CompletableFuture<Void> write() {
      return CompletableFuture.runAsync(() -> {
        try {
          ArrayRig.write(mirror, 1 << 20, fill, BYTES);
          mirror.flush();
        } catch (IOException e) {
          throw new IllegalStateException(e);
        }
      });
    }

    boolean hasSeenTheOther() {
      return List.copyOf(events).stream().anyMatch(ArrayEvent.OtherDisk.class::isInstance);
    }

    @Override
    public void close() throws IOException {
      mirror.close();
    }
  }

  private Path address(int number) {
    return directory.resolve("address" + number);
  }

  private Closeable serve(String name, SimDisk disk, int at, boolean knowsClients)
      throws IOException {
    Path home = Files.createDirectories(directory.resolve(name));
    Closeable server =
        knowsClients ? new FencedServer(home, disk).start() : new FakeServer(home, disk);
    Files.deleteIfExists(address(at));
    Files.createSymbolicLink(address(at), home.resolve(knowsClients ? "socket" : "fake.sock"));
    return server;
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void noArrayWritesToTheOthersDisk(boolean knowsClients) throws Exception {
    try (var one = new Mirrored(1, knowsClients);
        var two = new Mirrored(2, knowsClients)) {
      byte[] before = one.remote.peek(0, (int) ArrayRig.DISK_BYTES);
      List<CompletableFuture<Void>> writes = new ArrayList<>();
      try (Closeable _ = serve("second1", two.remote, 1, knowsClients);
          Closeable _ = serve("second2", one.remote, 2, knowsClients)) {
        writes.add(one.write());
        writes.add(two.write());
        Awaitility.await().until(() -> one.hasSeenTheOther() && two.hasSeenTheOther());

        assertThat(writes).noneMatch(CompletableFuture::isDone);
        assertThat(one.remote.peek(0, (int) ArrayRig.DISK_BYTES)).isEqualTo(before);
      }
      try (Closeable _ = serve("third1", one.remote, 1, knowsClients);
          Closeable _ = serve("third2", two.remote, 2, knowsClients)) {
        writes.forEach(CompletableFuture::join);
        ArrayRig.assertEqualData(one.local, one.remote);
        ArrayRig.assertEqualData(two.local, two.remote);
        one.mirror.close();
        two.mirror.close();
      }
    }
  }
}
