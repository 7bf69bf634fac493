package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.block.StateFile.FailurePolicy;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests each failure policy on a file system that is really full or read-only. */
class StateFileTest {
  @TempDir private Path directory;

  private StateFile written(FailurePolicy policy) throws IOException {
    var file = new StateFile(directory.resolve("state"), policy);
    assertThat(file.read()).isEmpty();
    file.write("old é");
    return file;
  }

  @Test
  void aFullFileSystemKeepsTheOldContent() throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      StateFile file = written(FailurePolicy.KEEP_OLD);
      mounted.fill();

      assertThatIOException().isThrownBy(() -> file.write("new"));
      assertThat(file.read()).contains("old é");
    }
  }

  @Test
  void aFullFileSystemDeletesTheOldContent() throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      StateFile file = written(FailurePolicy.DELETE_OLD);
      mounted.fill();

      assertThatIOException()
          .isThrownBy(() -> file.write("new"))
          .isNotInstanceOf(StateFile.OutdatedException.class);
      assertThat(file.read()).isEmpty();
    }
  }

  @Test
  void reservedSpaceOutlastsAProgramThatKeepsFillingTheFileSystem() throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      var file = new StateFile(directory.resolve("state"), FailurePolicy.RESERVE_SPACE);
      file.write("first");
      for (int version = 0; version < 5; version++) {
        mounted.fill();
        file.write("version " + version);
        assertThat(file.read()).contains("version " + version);
      }
    }
  }

  @Test
  void spaceCanBeReservedForTheFirstWrite() throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      var file = new StateFile(directory.resolve("state"), FailurePolicy.RESERVE_SPACE);
      file.reserve();
      mounted.fill();

      file.write("first");
      assertThat(file.read()).contains("first");
    }
  }

  @ParameterizedTest
  @EnumSource
  void aReadOnlyFileSystemFailsEveryWrite(FailurePolicy policy) throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      StateFile file = written(policy);
      mounted.makeReadOnly();

      assertThatIOException()
          .isThrownBy(() -> file.write("new"))
          .matches(e ->
              (e instanceof StateFile.OutdatedException) == (policy == FailurePolicy.DELETE_OLD));
      assertThat(file.read()).contains("old é");
      assertThatIOException()
          .isThrownBy(() -> new StateFile(directory.resolve("other"), policy).write("new"))
          .isNotInstanceOf(StateFile.OutdatedException.class);
    }
  }

  /** A copy of the image of a mounted file system contains only what a power cut would leave. */
  @ParameterizedTest
  @EnumSource
  void aWriteAndADeletionSurviveAPowerCut(FailurePolicy policy) throws Exception {
    HostPrerequisites.requireRoot();
    Path image = directory.resolve("image");
    try (var sparse = new RandomAccessFile(image.toFile(), "rw")) {
      sparse.setLength(8 << 20);
    }
    try (var mounted =
        MountedDirectory.ext4(image, Files.createDirectory(directory.resolve("m")))) {
      var file = new StateFile(mounted.path().resolve("a/b/state"), policy);
      file.createDirectories();
      file.write("old");
      file.write("new");
      assertThat(afterPowerCut(image, policy)).contains("new");

      file.delete();
      assertThat(afterPowerCut(image, policy)).isEmpty();
    }
  }

  private Optional<String> afterPowerCut(Path image, FailurePolicy policy) throws Exception {
    Path host = Files.createTempDirectory(directory, "rebooted");
    Path copy = Files.copy(image, host.resolve("image"));
    try (var mounted = MountedDirectory.existing(copy, Files.createDirectory(host.resolve("m")))) {
      return new StateFile(mounted.path().resolve("a/b/state"), policy).read();
    }
  }

  @Test
  void directoriesAreCreatedOnlyOnRequest() throws IOException {
    var file = new StateFile(directory.resolve("a/b/state"), FailurePolicy.KEEP_OLD);
    assertThatIOException().isThrownBy(() -> file.write("new"));

    var ownerOnly = PosixFilePermissions.fromString("rwx------");
    file.createDirectories();
    file.write("new");

    assertThat(Files.getPosixFilePermissions(directory.resolve("a/b"))).isEqualTo(ownerOnly);
  }
}
