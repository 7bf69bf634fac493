package io.mirrorctl.node.daemon.disks;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.MountedDirectory;
import io.mirrorctl.core.env.Env;
import java.nio.file.Path;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class FileInSyncRecordStoreTest {
  private static final UUID ARRAY = new UUID(1, 2);

  @TempDir private Path directory;

  private FileInSyncRecordStore open(Env env) {
    return new FileInSyncRecordStore(Optional.of(directory.resolve("n1.json")), env);
  }

  /** Opens a store whose methods return only after the write, however slow it is. */
  private FileInSyncRecordStore open() {
    return open(withIo(Runnable::run));
  }

  private static Env withIo(Executor io) {
    Env real = Env.system();
    return new Env(real.ticker(), real.wallClock(), real.random(), io, real.timer());
  }

  @Test
  void aCopySurvivesARestartUntilItIsDiscarded() {
    open().save(ARRAY, "copy");
    assertThat(directory.resolve("n1.json.in-sync/" + ARRAY)).hasContent("copy");
    assertThat(open().load(ARRAY)).contains("copy");

    open().discard(ARRAY);
    assertThat(open().load(ARRAY)).isEmpty();
  }

  @Test
  void aCopyThatCannotBeReplacedIsDeleted() throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      FileInSyncRecordStore store = open();
      store.save(ARRAY, "old");
      mounted.fill();

      String largerThanTheFreedBlock = "new".repeat(2000);
      store.save(ARRAY, largerThanTheFreedBlock);

      assertThat(store.load(ARRAY)).contains(largerThanTheFreedBlock);
      assertThat(open().load(ARRAY)).isEmpty();
    }
  }

  @Test
  void theWriteOfOneArrayDoesNotWaitForThatOfAnother() {
    var isFirst = new AtomicBoolean(true);
    FileInSyncRecordStore store =
        open(
            withIo(task -> {
              if (!isFirst.getAndSet(false)) {
                task.run();
              }
            }));
    var other = new UUID(1, 3);

    store.save(ARRAY, "hangs");
    store.save(other, "copy");

    assertThat(open().load(other)).contains("copy");
  }

  @Test
  void aHungWriteDoesNotStopTheArray() {
    FileInSyncRecordStore store = open(withIo(_ -> {}));

    store.save(ARRAY, "copy");

    assertThat(store.load(ARRAY)).contains("copy");
  }
}
