package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.block.MountedDirectory;
import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import io.mirrorctl.core.readd.DiskId;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class DiskFailureFileStoreTest {
  private static final DiskId DISK = new DiskId(new UUID(1, 2), 1, "disk");

  private static DiskFailureRecord fail(DiskFailureRecordStore store, DiskFailureCause cause)
      throws IOException {
    return store.update(
        record -> record.withFailure(DISK, new DiskFailure(cause, 1, 2), Instant.EPOCH));
  }

  private static DiskFailureRecord afterRestart(Path file) throws IOException {
    return new DiskFailureFileStore(Optional.of(file)).update(record -> record);
  }

  @Test
  void aCancellationThatCannotBeSavedLeavesNoPermissionBehind(@TempDir Path directory)
      throws IOException {
    Path file = directory.resolve("record");
    var store = new DiskFailureFileStore(Optional.of(file));
    assertThat(fail(store, DiskFailureCause.UNREACHABLE)).isEqualTo(afterRestart(file));
    Path obstacle = Files.createDirectories(directory.resolve("record.new/obstacle"));

    DiskFailureRecord cancelled = fail(store, DiskFailureCause.OPERATOR);
    assertThat(afterRestart(file)).isEqualTo(DiskFailureRecord.EMPTY);

    Files.delete(obstacle);
    Files.delete(obstacle.getParent());
    assertThat(store.update(record -> record)).isEqualTo(cancelled).isEqualTo(afterRestart(file));
  }

  @Test
  void aFullFileSystemLeavesNoPermissionBehind(@TempDir Path directory) throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      Path file = directory.resolve("failures/record");
      var store = new DiskFailureFileStore(Optional.of(file));
      assertThat(fail(store, DiskFailureCause.UNREACHABLE)).isEqualTo(afterRestart(file));
      mounted.fill();

      DiskFailureRecord cancelled = fail(store, DiskFailureCause.OPERATOR);
      assertThat(afterRestart(file)).isEqualTo(DiskFailureRecord.EMPTY);

      mounted.free();
      assertThat(store.update(record -> record)).isEqualTo(cancelled).isEqualTo(afterRestart(file));
    }
  }

  @Test
  void aCancellationFailsIfThePermissionCannotBeDeleted(@TempDir Path directory) throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      var store = new DiskFailureFileStore(Optional.of(directory.resolve("record")));
      DiskFailureRecord permitted = fail(store, DiskFailureCause.UNREACHABLE);
      mounted.makeReadOnly();

      assertThatIOException()
          .isThrownBy(() -> fail(store, DiskFailureCause.OPERATOR))
          .withCauseInstanceOf(StateFile.OutdatedException.class);
      assertThat(store.update(record -> record)).isEqualTo(permitted);
    }
  }
}
