package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.FailureCause;
import io.mirrorctl.core.readd.FailureRecord;
import io.mirrorctl.core.readd.FailureStore;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class FileFailureStoreTest {
  private static final DiskId DISK = new DiskId(new UUID(1, 2), 1, "disk");

  private static FailureRecord fail(FailureStore store, FailureCause cause) throws IOException {
    return store.update(record -> record.failed(DISK, new DiskFailure(cause, 1, 2), Instant.EPOCH));
  }

  private static FailureRecord afterRestart(Path file) throws IOException {
    return new FileFailureStore(Optional.of(file)).update(record -> record);
  }

  @Test
  void aCancellationThatCannotBeSavedLeavesNoPermissionBehind(@TempDir Path directory)
      throws IOException {
    Path file = directory.resolve("record");
    var store = new FileFailureStore(Optional.of(file));
    assertThat(fail(store, FailureCause.UNREACHABLE)).isEqualTo(afterRestart(file));
    Path obstacle = Files.createDirectories(directory.resolve("record.new/obstacle"));

    FailureRecord cancelled = fail(store, FailureCause.OPERATOR);
    assertThat(afterRestart(file)).isEqualTo(FailureRecord.EMPTY);

    Files.delete(obstacle);
    Files.delete(obstacle.getParent());
    assertThat(store.update(record -> record)).isEqualTo(cancelled).isEqualTo(afterRestart(file));
  }
}
