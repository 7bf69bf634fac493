package io.mirrorctl.core.pool;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class DirectoryPoolTest extends PoolContract {
  private static final Env ENV = Env.system();

  @TempDir Path root;
  private Path directory;
  private Pool pool;

  @BeforeEach
  void createPool() throws IOException {
    directory = Files.createDirectory(root.resolve("pool"));
    pool = DirectoryPool.standalone(directory, adopt(Optional.empty()).uuid(), ENV);
  }

  private PoolMarker adopt(Optional<String> cluster) throws IOException {
    return PoolMarker.adopt(directory, cluster, OptionalDouble.empty(), ENV);
  }

  @Override
  protected Pool pool() {
    return pool;
  }

  @Override
  protected void setAvailable(boolean available) throws IOException {
    if (available) {
      Files.delete(directory); // This fails if anything was written to the mount point.
      Files.move(root.resolve("away"), directory);
    } else {
      Files.move(directory, root.resolve("away"));
      Files.createDirectory(directory);
    }
  }

  @Test
  void aRemovalIsRefusedAfterAPause() throws IOException {
    var nanos = new AtomicLong();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return nanos.get();
          }
        };
    Pool paused =
        DirectoryPool.standalone(
            directory,
            pool.uuid(),
            new Env(ticker, ENV.wallClock(), ENV.random(), ENV.io(), ENV.timer()));
    pool.create(FILE, SMALL);

    long pause = RemovalTimer.LIMIT.plusMillis(1).toNanos();
    assertRefused(Reason.EXPIRED, () -> paused.removeIf(FILE, () -> nanos.addAndGet(pause) > 0));
    assertThat(pool.list()).hasSize(1);
  }

  @Test
  void anotherPoolAtThePathIsNotUsed() throws IOException {
    pool.create(FILE, SMALL);
    new PoolMarker(new UUID(1, 2), Optional.empty(), 1, false).write(directory);

    assertRefused(Reason.UNAVAILABLE, pool::list);
    assertRefused(Reason.UNAVAILABLE, () -> pool.remove(FILE));
    assertThat(Path.of(pool.location(FILE))).exists();
  }

  @Test
  void aDamagedMarkerMakesThePoolUnavailableAndIsNotReplaced() throws IOException {
    Files.writeString(directory.resolve(PoolMarker.FILE_NAME), "mirrorctl-pool 1\nuu");

    assertRefused(Reason.UNAVAILABLE, pool::list);
    assertThatIOException().isThrownBy(() -> adopt(Optional.empty()));
  }

  @Test
  void aRetiredPoolKeepsItsFilesAndItsSettingsUntilItIsAdopted() throws IOException {
    PoolMarker before = PoolMarker.adopt(directory, Optional.empty(), OptionalDouble.of(2.5), ENV);
    createWith(FILE, 5);
    PoolMarker.retire(directory);
    assertRefused(Reason.UNAVAILABLE, pool::list);

    assertThat(adopt(Optional.empty())).isEqualTo(before);
    assertThat(pool.status().space().overcommit()).isEqualTo(2.5);
    assertThat(read(FILE, 0)).containsOnly(5);
  }

  @Test
  void aPoolIsEitherServedOrStandalone() throws IOException {
    Pool served = DirectoryPool.served(directory, pool.uuid(), ENV);
    assertRefused(Reason.UNAVAILABLE, served::list);

    var _ = adopt(Optional.of("lab"));
    assertThat(served.list()).isEmpty();
    assertRefused(Reason.UNAVAILABLE, pool::list);
  }

  @Test
  void aDirectoryWithOtherContentsIsNotAdopted() throws IOException {
    directory = Files.createDirectory(root.resolve("home"));
    Files.createDirectory(directory.resolve("lost+found"));
    Path notes = Files.createFile(directory.resolve("notes"));
    assertThatIOException().isThrownBy(() -> adopt(Optional.empty()));
    assertThat(PoolMarker.read(directory)).isEmpty();

    Files.delete(notes);
    assertThat(adopt(Optional.empty())).isEqualTo(PoolMarker.read(directory).orElseThrow());
  }

  @Test
  void onlyTheOwnerCanReadThePool() throws IOException {
    pool.create(FILE, SMALL);

    assertThat(Files.getPosixFilePermissions(directory))
        .isEqualTo(PosixFilePermissions.fromString("rwx------"));
    assertThat(Files.getPosixFilePermissions(Path.of(pool.location(FILE))))
        .isEqualTo(PosixFilePermissions.fromString("rw-------"));
  }

  @Test
  void foreignEntriesAndLinksAreNeverMembers() throws IOException {
    Path outside = Files.write(root.resolve("outside"), block(5));
    Files.createSymbolicLink(Path.of(pool.location(FILE)), outside);
    Files.createDirectory(Path.of(pool.location(OTHER)));
    Files.createFile(directory.resolve(FILE + ".bak"));

    assertThat(pool.list()).isEmpty();
    assertRefused(Reason.NO_SUCH_FILE, () -> pool.open(FILE, WRITE).close());
    assertRefused(Reason.NO_SUCH_FILE, () -> pool.extend(FILE, SMALL));
    assertRefused(Reason.EXISTS, () -> pool.create(FILE, SMALL));
    pool.remove(FILE);
    pool.remove(OTHER);
    assertThat(Path.of(pool.location(FILE))).hasBinaryContent(block(5));
    assertThat(Path.of(pool.location(OTHER))).isDirectory();
  }

  @Test
  void aFileThatAnotherProgramReadsIsNotRemoved() throws Exception {
    pool.create(FILE, SMALL);
    Process reader =
        new ProcessBuilder("sh", "-c", "exec 3<\"$0\"; echo; read line", pool.location(FILE))
            .start();
    try {
      assertThat(reader.getInputStream().read()).isEqualTo('\n');
      assertRefused(Reason.IN_USE, () -> pool.remove(FILE));
    } finally {
      reader.destroyForcibly().waitFor();
    }
    pool.remove(FILE);
    assertThat(pool.list()).isEmpty();
  }

  @Test
  void anInterruptedCreateIsCompletedOrRemoved() throws IOException {
    Files.createFile(Path.of(pool.location(FILE)));
    Files.createFile(Path.of(pool.location(OTHER)));
    pool.create(FILE, SMALL);
    pool.remove(OTHER);

    assertThat(pool.list()).extracting(PoolFile::sizeBytes).containsExactly((long) MIB);
  }

  @Test
  void imagesAreOrderedByTheirLastWrite() throws IOException {
    long[] millis = {2000, 1002, 1001};
    for (int i = 0; i < millis.length; i++) {
      Path image = directory.resolve(new SnapshotId("db", "s" + i, new UUID(1, i)).imageFileName());
      Files.setLastModifiedTime(Files.createFile(image), FileTime.fromMillis(millis[i]));
    }

    assertThat(((DirectoryPool) pool).storage().contents().images())
        .extracting(image -> image.id().name())
        .containsExactly("s2", "s1", "s0");
  }

  @Test
  void aFileThatIsBeingChangedOrMappedDelaysNoOther() throws IOException {
    pool.create(FILE, SMALL);
    try (OpenDirectory busy = OpenDirectory.open(directory);
        Closeable _ = OpenMembers.of(directory).lockMapping(FILE.toString())) {
      assertThat(busy.tryLock(FILE.toString())).isTrue();
      Await.Task<Boolean> other =
          () -> {
            pool.create(OTHER, SMALL);
            pool.remove(OTHER);
            return true;
          };
      assertThat(Await.join(Await.start(ENV.io(), other))).isTrue();
    }
  }

  @Test
  void aListingNeitherWaitsForNorDiscardsASnapshotThatIsBeingFinished() throws IOException {
    var id = new SnapshotId("db", "a", new UUID(5, 5));
    Path image =
        Files.createFile(
            directory.resolve(ImageFileName.temporary(id, ImageFileName.Kind.IMAGE).toString()));
    try (OpenDirectory finishing = OpenDirectory.open(directory)) {
      finishing.lock();
      assertThat(finishing.tryLock(id.imageFileName())).isTrue();
      assertThat(pool.status().images()).hasSize(1);
      assertThat(image).exists();
    }
    pool.images().abandon(id);
    assertThat(image).doesNotExist();
  }
}
