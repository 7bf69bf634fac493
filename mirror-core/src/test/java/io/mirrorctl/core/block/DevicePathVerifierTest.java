package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class DevicePathVerifierTest {
  @TempDir Path directory;
  private Path file;

  @BeforeEach
  void createFile() throws IOException {
    file = Files.createDirectory(directory.resolve("my disks")).resolve("a");
    Files.writeString(file, "data".repeat(1024));
  }

  private static FileDevice open(Path path) throws IOException {
    return FileDevice.open(path, new DeviceAccess.Exclusive());
  }

  private void shell(String command) throws IOException {
    HostCommands.run(
        "sh", "-c", "cd %s && %s".formatted(ShellQuoter.quote(directory.toString()), command));
  }

  private void followAdvice(FileDevice disk) throws IOException {
    shell(Splitter.on('`').splitToList(disk.checkPath().orElseThrow()).get(1));
  }

  @ParameterizedTest
  @ValueSource(strings = {"rm my*/a", "rm -r my*", "cp my*/a b && mv b my*/a", "mv my*/a .nfs01ab"})
  void aDeletedOrReplacedFileIsReported(String accident) throws IOException {
    try (FileDevice disk = open(file)) {
      assertThat(disk.checkPath()).isEmpty();
      shell(accident);
      assertThat(disk.checkPath().orElseThrow()).contains("will be lost").doesNotContain("`cp");
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"mv my*/a b", "mv my* other", "mv my*/a b && cp b 'my disks/a'"})
  void theAdviceRestoresThePathOfARenamedFile(String accident) throws IOException {
    try (FileDevice disk = open(file)) {
      shell(accident);
      followAdvice(disk);
      assertThat(disk.checkPath()).isEmpty();
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"rm link", "cp link b && ln -sfT b link", "rm link && ln -s link link"})
  void theAdviceRestoresASymbolicLink(String accident) throws IOException {
    try (FileDevice disk = open(Files.createSymbolicLink(directory.resolve("link"), file))) {
      shell(accident);
      followAdvice(disk);
      assertThat(disk.checkPath()).isEmpty();
    }
  }

  @Test
  void theAdviceSavesADeletedReadOnlyFile() throws IOException {
    try (FileDevice disk = FileDevice.open(file, new DeviceAccess.ReadOnly())) {
      Files.delete(file);
      followAdvice(disk);
    }
    assertThat(directory.resolve("NEW")).hasContent("data".repeat(1024));
  }

  @Test
  void aFileThatWasLinkedBackIsSafe() throws IOException {
    try (FileDevice disk = open(file)) {
      shell("ln my*/a b && rm my*/a && ln b 'my disks/a'");
      assertThat(disk.checkPath()).isEmpty();
    }
  }

  @Test
  void aFileIsReportedWhileAMountHidesIt() throws Exception {
    try (FileDevice disk = open(file)) {
      try (var _ = MountedDirectory.ramfs(file.getParent())) {
        assertThat(disk.checkPath().orElseThrow()).contains("a mount hides it");
      }
      assertThat(disk.checkPath()).isEmpty();
    }
  }

  @Test
  void aFileInMemoryIsRecognizedButIsNoFault() throws Exception {
    try (var _ = MountedDirectory.ramfs(file.getParent());
        FileDevice disk = open(Files.write(file, new byte[4096]))) {
      assertThat(disk.isInMemory()).isTrue();
      assertThat(disk.checkPath()).isEmpty();
    }
  }

  @Test
  void aDeletedFileBehindABindMountIsReported() throws IOException {
    HostPrerequisites.requireRoot();
    shell("touch volume && mount --bind my*/a volume");
    try (FileDevice disk = open(directory.resolve("volume"))) {
      assertThat(disk.checkPath()).isEmpty();
      Files.delete(file);
      assertThat(disk.checkPath().orElseThrow()).contains("was deleted");
    } finally {
      shell("umount --lazy volume");
    }
  }

  @Test
  void aBlockDeviceNeedsItsNameAndItsBackingFile() throws IOException {
    Path link = directory.resolve("link");
    try (LoopDevice loop = LoopDevice.over(file, 512);
        FileDevice disk = open(Files.createSymbolicLink(link, loop.path()))) {
      Files.delete(link);
      assertThat(disk.checkPath().orElseThrow()).contains("open block device 7:");
      Files.createSymbolicLink(link, loop.path());
      assertThat(disk.checkPath()).isEmpty();
      Files.delete(file);
      assertThat(disk.checkPath().orElseThrow()).contains("loop device is detached");
      Files.delete(link);
    }
  }

  @Test
  void aMonitorReportsALastingFaultOnceAndClearsIt() throws IOException {
    try (FileDevice disk = open(file)) {
      var monitor = new DiskPathCheckCache(disk);
      Path moved = Files.move(file, directory.resolve("b"));
      assertThat(List.of(monitor.poll(), monitor.poll(), monitor.poll()))
          .containsExactly(false, true, false);
      assertThat(monitor.fault()).isPresent();
      Files.move(moved, file);
      assertThat(monitor.poll()).isTrue();
      assertThat(monitor.fault()).isEmpty();
    }
  }
}
