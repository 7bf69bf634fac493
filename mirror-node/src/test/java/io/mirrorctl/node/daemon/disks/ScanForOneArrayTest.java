package io.mirrorctl.node.daemon.disks;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.pool.FileOpeningException;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests which disks the search for one array waits for, when the disk "hung" does not respond. */
class ScanForOneArrayTest {
  /** Longer than the time for which a complete array waits for unrelated disks. */
  private static final Duration LONG = Duration.ofSeconds(3);

  @TempDir Path directory;
  private final CompletableFuture<Void> responds = new CompletableFuture<>();
  private final AtomicInteger hungProbes = new AtomicInteger();

  @AfterEach
  void respond() {
    responds.complete(null);
  }

  private String path(String name) {
    return directory.resolve(name).toString();
  }

  private UUID create(String... disks) throws IOException {
    List<Path> files = List.of(disks).stream().map(directory::resolve).toList();
    new NewFiles(files, 8 << 20, 0).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    return DiskOpener.DEFAULT.readSuperblock(path(disks[0])).map(Superblock::setUuid).orElseThrow();
  }

  private DesiredArrayDiskFinder finder() {
    OpenDiskSet.Opener opener =
        disk -> {
          if (disk.equals(path("hung"))) {
            hungProbes.incrementAndGet();
            responds.join();
          }
          return DiskOpener.DEFAULT.open(disk, new DeviceAccess.ReadOnly());
        };
    var scanner =
        new MemberDiskScanner(List.of(path("*")), opener, Duration.ofDays(1), Env.system());
    return new DesiredArrayDiskFinder(
        new DiskCatalog(scanner, List.of(), new LastKnownDisks(Optional.empty()), List::of));
  }

  private static CompletableFuture<List<String>> find(
      DesiredArrayDiskFinder finder, UUID array, String... lastSeenAt) {
    var desired =
        new DesiredArray(
            "vol",
            DesiredArray.Source.REMEMBERED,
            Optional.of(array),
            List.of(lastSeenAt),
            new DesiredArray.Settings(false, false));
    return Await.start(Env.system().io(), () -> finder.find(desired));
  }

  @Test
  void aSearchWaitsOnlyForTheDisksOfItsOwnArray() throws Exception {
    UUID healthy = create("a", "b");
    UUID blocked = create("c", "hung");
    DesiredArrayDiskFinder finder = finder();
    CompletableFuture<List<String>> waiting = find(finder, blocked);

    assertThat(find(finder, healthy, path("*")).get()).containsExactly(path("a"), path("b"));
    assertThat(waiting).isNotDone();
    assertThat(hungProbes).hasValue(1);
    respond();
    assertThat(waiting.get()).containsExactly(path("c"), path("hung"));
  }

  @Test
  void theDisksOfOtherRememberedArraysAreProbedOnlyIfAMemberIsMissing() throws Exception {
    UUID array = create("a", "b");
    UUID _ = create("c", "d");
    Set<String> probed = ConcurrentHashMap.newKeySet();
    OpenDiskSet.Opener opener =
        disk -> {
          probed.add(disk);
          return DiskOpener.DEFAULT.open(disk, new DeviceAccess.ReadOnly());
        };
    var scanner = new MemberDiskScanner(List.of(), opener, Duration.ofDays(1), Env.system());
    scanner.setRememberedDisks(List.of(path("a"), path("b"), path("c"), path("d")));
    var finder =
        new DesiredArrayDiskFinder(
            new DiskCatalog(scanner, List.of(), new LastKnownDisks(Optional.empty()), List::of));

    assertThat(find(finder, array, path("a"), path("b")).get())
        .containsExactly(path("a"), path("b"));
    assertThat(probed).containsExactlyInAnyOrder(path("a"), path("b"));
    // The names of two disks have been swapped.
    assertThat(find(finder, array, path("a"), path("c")).get())
        .containsExactly(path("a"), path("b"));
  }

  @Test
  void aRedundantArrayDoesNotWaitForASilentSpare() throws Exception {
    UUID array = create("a", "b");
    Files.createFile(directory.resolve("hung"));

    assertThat(find(finder(), array, path("a"), path("b"), path("hung")).get())
        .containsExactly(path("a"), path("b"));
  }

  @Test
  void aCompleteArrayStillWaitsForADiskAtWhichItWasLastSeen() throws Exception {
    UUID array = create("a");
    Files.copy(directory.resolve("a"), directory.resolve("hung"));
    CompletableFuture<List<String>> search = find(finder(), array, path("hung"));

    assertThat(Await.completesWithin(search, LONG)).isFalse();
    respond();
    assertThat(search.get()).containsExactly(path("a"), path("hung"));
  }

  @Test
  void aMemberThatItsPoolIsStillOpeningIsNotMissing() throws Exception {
    UUID array = create("a", "b");
    OpenDiskSet.Opener opener =
        disk -> {
          if (disk.equals(path("b")) && !responds.isDone()) {
            throw new FileOpeningException(disk);
          }
          return DiskOpener.DEFAULT.open(disk, new DeviceAccess.ReadOnly());
        };
    var scanner = new MemberDiskScanner(List.of(), opener, Duration.ofDays(1), Env.system());
    var catalog =
        new DiskCatalog(scanner, List.of(), new LastKnownDisks(Optional.empty()), List::of);
    List<String> disks = List.of(path("a"), path("b"));
    var volume =
        new DesiredArray(
            "vol",
            DesiredArray.Source.VOLUME,
            Optional.of(array),
            disks,
            new DesiredArray.Settings(false, false));
    var degraded = new NodeRequest.Assemble("vol", disks, true, false, false, false);

    assertThatIOException()
        .isThrownBy(() -> new DesiredArrayDiskFinder(catalog).findListed(volume))
        .withMessageContaining(FileOpeningException.REASON);
    assertThatIOException()
        .isThrownBy(() -> catalog.selectDisks(degraded, Optional.of(array), Set.of()))
        .withMessageContaining(FileOpeningException.REASON);
    respond();
    assertThat(new DesiredArrayDiskFinder(catalog).findListed(volume)).isEqualTo(disks);
  }
}
