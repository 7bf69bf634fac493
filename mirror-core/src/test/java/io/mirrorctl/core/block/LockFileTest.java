package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class LockFileTest {
  @TempDir private Path directory;

  @Test
  void theHolderExcludesOthersUntilItCloses() throws Exception {
    Path file = directory.resolve("state");
    try (LockFile _ = LockFile.tryAcquire(file).orElseThrow();
        LockFile _ = LockFile.tryAcquire(directory.resolve("another")).orElseThrow()) {
      assertThat(LockFile.tryAcquire(file)).isEmpty();
      assertThat(LockFile.tryAcquire(file)).as("a refusal does not release the lock").isEmpty();
    }
    try (LockFile again = LockFile.tryAcquire(file).orElseThrow()) {
      assertThat(again).isNotNull();
    }
  }

  @Test
  void theLockFileIsPrivateAndRemainsAfterClose() throws Exception {
    Path file = directory.resolve("state");
    LockFile.tryAcquire(file).orElseThrow().close();
    assertThat(file).doesNotExist();
    assertThat(Files.getPosixFilePermissions(directory.resolve("state.lock")))
        .isEqualTo(PosixFilePermissions.fromString("rw-------"));
  }

  @Test
  void aRefusedAttemptKeepsOtherProcessesLockedOut() throws Exception {
    HostPrerequisites.requirePrograms(HostPrerequisites.PYTHON);
    Path alias = Files.createSymbolicLink(directory.resolve("alias"), directory);
    try (LockFile _ = LockFile.tryAcquire(directory.resolve("state")).orElseThrow()) {
      assertThat(LockFile.tryAcquire(alias.resolve("state"))).isEmpty();
      assertThat(canAnotherProcessLock(directory.resolve("state.lock"))).isFalse();
    }
    assertThat(canAnotherProcessLock(directory.resolve("state.lock"))).isTrue();
  }

  private static boolean canAnotherProcessLock(Path file) throws Exception {
    String script =
        "import fcntl, sys; fcntl.lockf(open(sys.argv[1], 'w'), fcntl.LOCK_EX | fcntl.LOCK_NB)";
    return new ProcessBuilder(HostPrerequisites.PYTHON, "-c", script, file.toString())
            .start()
            .waitFor()
        == 0;
  }
}
