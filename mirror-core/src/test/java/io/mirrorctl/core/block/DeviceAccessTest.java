package io.mirrorctl.core.block;

import static io.mirrorctl.core.block.BlockDeviceContract.assertFailsWith;
import static io.mirrorctl.core.block.BlockDeviceContract.inParallel;
import static io.mirrorctl.core.block.FileDeviceContractTest.sparseFile;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class DeviceAccessTest {
  private static final DeviceAccess EXCLUSIVE = new DeviceAccess.Exclusive();
  private static final DeviceAccess READ_ONLY = new DeviceAccess.ReadOnly();
  private static final DeviceAccess NORTH = new DeviceAccess.SharedBy("north/vol0");
  private static final DeviceAccess SOUTH = new DeviceAccess.SharedBy("south/vol0");

  @TempDir Path directory;
  private Path file;

  @BeforeEach
  void makeFile() throws Exception {
    file = sparseFile(directory, 1 << 20);
  }

  private FileDevice open(DeviceAccess access) throws Exception {
    return FileDevice.open(file, access);
  }

  // Within a process

  @Test
  void anExclusiveUserExcludesAllOthersUntilItCloses() throws Exception {
    try (var _ = open(EXCLUSIVE)) {
      assertFailsWith(IoFailure.BUSY, () -> open(EXCLUSIVE));
      assertFailsWith(IoFailure.BUSY, () -> open(NORTH));
      try (var reader = open(READ_ONLY)) {
        assertThat(reader.sizeBytes()).isEqualTo(1 << 20);
      }
      assertFailsWith(IoFailure.BUSY, () -> open(EXCLUSIVE));
    }
    open(EXCLUSIVE).close();
    open(NORTH).close();
  }

  @Test
  void onlyNodesOfTheSameClusterShareADisk() throws Exception {
    try (var _ = open(NORTH)) {
      try (var _ = open(NORTH)) {
        assertFailsWith(IoFailure.BUSY, () -> open(SOUTH));
        assertFailsWith(IoFailure.BUSY, () -> open(EXCLUSIVE));
      }
      assertFailsWith(IoFailure.BUSY, () -> open(SOUTH));
    }
    try (var _ = open(SOUTH)) {
      assertFailsWith(IoFailure.BUSY, () -> open(NORTH));
    }
  }

  @Test
  void aRefusedUserLeavesNoTrace() throws Exception {
    try (var _ = open(NORTH)) {
      assertFailsWith(IoFailure.BUSY, () -> open(SOUTH));
      assertFailsWith(IoFailure.BUSY, () -> open(EXCLUSIVE));
    }
    open(EXCLUSIVE).close();
  }

  /** A process loses all its POSIX locks on a file when it closes any descriptor of that file. */
  @Test
  void aClaimOutlivesOtherDescriptorsOfTheFile() throws Exception {
    try (var _ = open(EXCLUSIVE)) {
      Files.readAllBytes(file);
      FileChannel.open(file, StandardOpenOption.READ, StandardOpenOption.WRITE).close();
      open(READ_ONLY).close();
      assertFailsWith(IoFailure.BUSY, () -> open(EXCLUSIVE));
      try (var other = ClaimHolder.start(file, "")) {
        assertThat(other.answer()).startsWith("BUSY");
      }
    }
  }

  @Test
  void anotherPathToTheFileIsTheSameClaim() throws Exception {
    Path link = Files.createLink(directory.resolve("hard"), file);
    Path symbolic = Files.createSymbolicLink(directory.resolve("symbolic"), link);
    try (var _ = open(EXCLUSIVE)) {
      assertFailsWith(IoFailure.BUSY, () -> FileDevice.open(link, EXCLUSIVE));
      assertFailsWith(IoFailure.BUSY, () -> FileDevice.open(symbolic, NORTH));
    }
  }

  @Test
  void racingUsersNeverGetConflictingClaims() throws Exception {
    for (int round = 0; round < 10; round++) {
      Set<DeviceAccess> winners = ConcurrentHashMap.newKeySet();
      AtomicInteger exclusive = new AtomicInteger();
      CyclicBarrier barrier = new CyclicBarrier(6);
      inParallel(
          6,
          thread -> {
            DeviceAccess access = thread % 3 == 0 ? NORTH : thread % 3 == 1 ? SOUTH : EXCLUSIVE;
            barrier.await();
            try (var _ = open(access)) {
              winners.add(access);
              if (access.equals(EXCLUSIVE)) {
                exclusive.incrementAndGet();
              }
              barrier.await();
            } catch (DeviceException e) {
              assertThat(e.failure()).isEqualTo(IoFailure.BUSY);
              barrier.await();
            }
            return null;
          });
      assertThat(winners).hasSizeLessThanOrEqualTo(1);
      assertThat(exclusive.get()).isLessThanOrEqualTo(1);
    }
  }

  // Across processes

  @Tag("slow")
  @Test
  void anotherProcessIsExcludedAndNamedAndItsDeathReleasesTheClaim() throws Exception {
    try (var other = ClaimHolder.start(file, "")) {
      assertThat(other.answer()).isEqualTo("held");
      assertThatThrownBy(() -> open(EXCLUSIVE))
          .hasMessageContaining(file + " is in use by process " + other.pid() + " (java)");
      assertFailsWith(IoFailure.BUSY, () -> open(NORTH));
      try (var third = ClaimHolder.start(file, "north/vol0")) {
        assertThat(third.answer()).startsWith("BUSY");
      }
    }
    open(EXCLUSIVE).close();
  }

  /** Covers bug R25. */
  @Tag("slow")
  @Test
  void processesOfOneClusterShareAndOthersAreKeptOut() throws Exception {
    try (var other = ClaimHolder.start(file, "north/vol0")) {
      assertThat(other.answer()).isEqualTo("held");
      open(NORTH).close();
      assertThatThrownBy(() -> open(SOUTH))
          .hasMessageStartingWith(
              file + " is in use by process " + other.pid() + " (java); stop that first");
      assertFailsWith(IoFailure.BUSY, () -> open(EXCLUSIVE));
    }
    open(SOUTH).close();
  }

  @Test
  void useByThisProcessIsReportedAsSuch() throws Exception {
    try (var _ = open(EXCLUSIVE)) {
      assertThatThrownBy(() -> open(EXCLUSIVE)).hasMessageContaining("this process itself");
    }
  }

  // QEMU

  @Test
  void aDiskThatQemuHasOpenForWritingIsRefused() throws Exception {
    HostPrerequisites.requirePrograms("qemu-io");
    Process qemu =
        new ProcessBuilder("qemu-io", "-f", "raw", file.toString())
            .redirectErrorStream(true)
            .start();
    try (var commands = qemu.outputWriter()) {
      commands.write("write 0 512\n");
      commands.flush();
      qemu.inputReader().readLine(); // QEMU has opened the file now.
      assertThatThrownBy(() -> open(EXCLUSIVE)).hasMessageContaining("(qemu-io)");
      assertFailsWith(IoFailure.BUSY, () -> open(NORTH));
    }
    qemu.onExit().join();
    open(EXCLUSIVE).close();
  }

  @Test
  void qemuCannotOpenAClaimedDiskForWriting() throws Exception {
    for (DeviceAccess access : new DeviceAccess[] {EXCLUSIVE, NORTH}) {
      try (var _ = open(access)) {
        var result =
            HostCommands.tryToRun("qemu-io", "-f", "raw", "-c", "write 0 512", file.toString());
        assertThat(result.exitCode()).isNotZero();
        assertThat(result.output()).contains("write\" lock");
      }
    }
    HostCommands.run("qemu-io", "-f", "raw", "-c", "write 0 512", file.toString());
  }

  /** Behaves like QEMU with share-rw=on, which writes and allows others to write. */
  @Test
  void aQemuThatAllowsSharingAlsoConflicts() throws Exception {
    int qemu = Libc.open(file, Libc.O_RDWR);
    try {
      assertThat(Libc.setLock(qemu, Libc.LOCK_READ, 101, 1)).isZero();
      assertFailsWith(IoFailure.BUSY, () -> open(EXCLUSIVE));
      assertFailsWith(IoFailure.BUSY, () -> open(NORTH));
    } finally {
      Libc.close(qemu);
    }
  }

  /** Behaves like QEMU when it reads an image that must not change. */
  @Test
  void aQemuReaderPreventsExclusiveAccess() throws Exception {
    int qemu = Libc.open(file, Libc.O_RDONLY);
    try {
      assertThat(Libc.setLock(qemu, Libc.LOCK_READ, 201, 1)).isZero();
      assertFailsWith(IoFailure.BUSY, () -> open(EXCLUSIVE));
    } finally {
      Libc.close(qemu);
    }
  }

  // Block devices

  @Test
  void aClaimOfABlockDeviceWorksAsOnAFile() throws Exception {
    try (var loop = LoopDevice.over(file, 512)) {
      try (var _ = FileDevice.open(loop.path(), EXCLUSIVE)) {
        assertFailsWith(IoFailure.BUSY, () -> FileDevice.open(loop.path(), EXCLUSIVE));
        assertFailsWith(IoFailure.BUSY, () -> FileDevice.open(loop.path(), NORTH));
      }
      try (var _ = FileDevice.open(loop.path(), NORTH);
          var _ = FileDevice.open(loop.path(), NORTH)) {
        assertFailsWith(IoFailure.BUSY, () -> FileDevice.open(loop.path(), SOUTH));
        assertFailsWith(IoFailure.BUSY, () -> FileDevice.open(loop.path(), EXCLUSIVE));
      }
      FileDevice.open(loop.path(), EXCLUSIVE).close();
    }
  }

  @Test
  void aDiskThatIsJustBeingClosedIsWaitedFor() throws Exception {
    try (var loop = LoopDevice.over(file, 512)) {
      FileDevice closing = FileDevice.open(loop.path(), EXCLUSIVE);
      int fd =
          DeviceFileHandle.openExclusively(
              loop.path(), FileStatus.of(loop.path()), Libc.O_RDONLY, () -> close(closing));
      assertThat(fd).isPositive();
      Libc.close(fd);
    }
  }

  private static void close(FileDevice device) {
    try {
      device.close();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  @Test
  void anExclusiveUserIsSeenThroughEveryNodeOfTheDevice() throws Exception {
    try (var loop = LoopDevice.over(file, 512)) {
      Path second = directory.resolve("node");
      HostCommands.run("cp", "--archive", loop.path().toString(), second.toString());
      try (var _ = FileDevice.open(loop.path(), EXCLUSIVE)) {
        assertFailsWith(IoFailure.BUSY, () -> FileDevice.open(second, EXCLUSIVE));
        assertFailsWith(IoFailure.BUSY, () -> FileDevice.open(second, NORTH));
      }
    }
  }

  @Test
  void nodesOfAClusterCanOpenADiskConcurrently() throws Exception {
    try (var loop = LoopDevice.over(file, 512)) {
      for (int round = 0; round < 20; round++) {
        CyclicBarrier barrier = new CyclicBarrier(6);
        inParallel(
            6,
            _ -> {
              barrier.await();
              FileDevice.open(loop.path(), NORTH).close();
              return null;
            });
      }
    }
  }

  @Test
  void aMountedBlockDeviceIsRefusedAndTheMountNamed() throws Exception {
    Path image = sparseFile(directory, 16 << 20);
    Path mountPoint = Files.createDirectory(directory.resolve("mounted here"));
    try (var mounted = MountedDirectory.ext4(image, mountPoint)) {
      Path disk = mounted.loopDevice().path();
      for (DeviceAccess access : new DeviceAccess[] {EXCLUSIVE, NORTH}) {
        assertThatThrownBy(() -> FileDevice.open(disk, access))
            .hasMessageContaining(disk + " cannot be opened exclusively: mounted at " + mountPoint);
        assertFailsWith(IoFailure.BUSY, () -> FileDevice.open(disk, access));
      }
      FileDevice.open(disk, READ_ONLY).close();
    }
  }

  @Test
  void theAdviceForAKernelArrayIsToStopItAndDisableAutoAssembly() {
    assertThat(DeviceHolderFinder.releaseAdvice(List.of("md127")))
        .contains("mdadm --stop /dev/md127", "ARRAY <ignore> UUID=");
    assertThat(DeviceHolderFinder.releaseAdvice(List.of("dm-0"))).startsWith("release it first");
  }

  @Test
  void aFileUnderALoopDeviceIsRefusedUnlessTheLoopDeviceOnlyReads() throws Exception {
    try (var loop = LoopDevice.over(file, 512)) {
      assertThatThrownBy(() -> open(EXCLUSIVE)).hasMessageContaining(loop.path().toString());
      assertFailsWith(IoFailure.BUSY, () -> open(NORTH));
      open(READ_ONLY).close();
    }
    try (var _ = LoopDevice.readOnlyOver(file)) {
      open(EXCLUSIVE).close();
    }
  }
}
