package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.DiskCatalog;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.LastKnownDisks;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import io.mirrorctl.node.daemon.events.EventFeed;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class RestartStateRecorderTest {
  @TempDir private Path directory;

  /**
   * Otherwise, another host would be admitted after a restart, while the first host still writes
   * based on its cached state.
   */
  @Test
  void anAttachingHostIsRecordedEvenIfNothingElseOfTheArrayWasSavedYet() throws Exception {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 8 << 20, 0).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    Optional<Path> file = Optional.of(directory.resolve("state.json"));
    Env real = Env.system();
    var busy = new Env(real.ticker(), real.wallClock(), real.random(), _ -> {}, real.timer());
    var recorder =
        new RestartStateRecorder(
            catalog(new LastKnownDisks(file)), new EventFeed(real.wallClock()), busy);
    var host = new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
    var request = NodeRequest.Assemble.of("vol", disks.stream().map(Path::toString).toList());

    try (var mirror = LocalMirror.assemble(disks.toArray(Path[]::new))) {
      var array = new RunningArray(request, false, mirror, List.of(), real.ticker());
      recorder.onDisksChanged(array);
      ExclusiveClientAttachLock lock = recorder.attachLock(array, _ -> CompletableFuture::new);
      assertThat(lock.acquire(host, false, Duration.ZERO, _ -> Optional.empty(), () -> {}))
          .isEmpty();
      assertThat(new LastKnownDisks(file).claim(array.uuid()).holder()).isEqualTo(host);
    }
  }

  /** Otherwise, the array would be in use without its node having any record of it. */
  @Test
  void disksAreRecordedOnceAThreadIsAvailable() throws Exception {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 8 << 20, 0).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    Env real = Env.system();
    var outOfThreads = new AtomicBoolean(true);
    Executor io =
        task -> {
          if (outOfThreads.getAndSet(false)) {
            throw new OutOfMemoryError("planted: no thread");
          }
          real.io().execute(task);
        };
    var last = new LastKnownDisks(Optional.empty());
    var recorder =
        new RestartStateRecorder(
            catalog(last),
            new EventFeed(real.wallClock()),
            new Env(real.ticker(), real.wallClock(), real.random(), io, real.timer()));
    var request = NodeRequest.Assemble.of("vol", disks.stream().map(Path::toString).toList());

    try (var mirror = LocalMirror.assemble(disks.toArray(Path[]::new))) {
      recorder.onDisksChanged(new RunningArray(request, false, mirror, List.of(), real.ticker()));
      Awaitility.await().until(() -> last.of("vol").isPresent());
    }
  }

  private static DiskCatalog catalog(LastKnownDisks lastKnownDisks) {
    var scanner = new MemberDiskScanner(List.of(), DiskOpener.DEFAULT, Env.system());
    return new DiskCatalog(scanner, List.of(), lastKnownDisks, List::of);
  }
}
