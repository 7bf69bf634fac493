package io.mirrorctl.node.daemon.disks;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.NodeMirrorAssembler;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.SuperblockVersion;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.MountedDirectory;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.node.daemon.disks.CurrentDiskRecordStore.Requirement;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Tests invariant I17 with real arrays and file systems. */
@ExtendWith(SuppressLogging.class)
class CurrentDiskRecordStoreTest {
  private static final int DISK_BYTES = 8 << 20;

  @TempDir Path directory;
  private Path state;
  private Path a;
  private Path b;
  private Path c;
  private UUID array;

  @BeforeEach
  void createArray() throws IOException {
    state = Files.createDirectory(directory.resolve("state"));
    a = directory.resolve("a");
    b = directory.resolve("b");
    c = directory.resolve("c");
    create(BitmapKind.INTERNAL, a, b);
  }

  private void create(BitmapKind kind, Path... disks) throws IOException {
    for (Path disk : disks) {
      Files.deleteIfExists(disk);
    }
    new NewFiles(List.of(disks), DISK_BYTES, 256 << 10).make("m", kind, "c", 4, Env.system());
    try (BlockDevice disk = open(a)) {
      array = DiskOpener.readSuperblock(disk).orElseThrow().setUuid();
    }
  }

  private static BlockDevice open(Path disk) throws IOException {
    return FileDevice.open(disk, new DeviceAccess.Exclusive());
  }

  /** Returns the store of a node that has just started. */
  private CurrentDiskRecordStore boot() {
    var lastKnown = new LastKnownDisks(Optional.of(state.resolve("node")));
    var store = new CurrentDiskRecordStore(lastKnown);
    lastKnown.save();
    return store;
  }

  private LocalMirror start(boolean needsProof, Path... disks) throws IOException {
    return start(needsProof ? Requirement.PROOF : Requirement.NONE, disks);
  }

  private LocalMirror start(Requirement requirement, Path... disks) throws IOException {
    List<BlockDevice> devices = new ArrayList<>();
    for (Path disk : disks) {
      devices.add(open(disk));
    }
    return NodeMirrorAssembler.assemble(
        "m",
        devices,
        ArrayOptions.DEFAULT.withRun(true),
        boot().forAssembly(requirement),
        Env.system());
  }

  private void assertRefused(Path... disks) {
    assertThatIOException()
        .as("I17: an unproven start")
        .isThrownBy(() -> start(true, disks).close())
        .isInstanceOfSatisfying(
            ArrayException.class,
            e -> assertThat(e.reason()).isNotEqualTo(ArrayException.Reason.FAILED));
  }

  /** Returns a copy of a disk of a running array, as a crash would leave it. */
  private static Path crashImage(Path disk) throws IOException {
    return Files.copy(disk, disk.resolveSibling(disk.getFileName() + ".image"));
  }

  private Path recordFile() {
    return state.resolve("node.current").resolve(array.toString());
  }

  private static void write(LocalMirror mirror) throws IOException {
    mirror.write(0, ByteBuffer.allocate(4096));
    mirror.flush();
  }

  @Test
  void eitherDiskStartsAloneButThenTheOtherDoesNot() throws IOException {
    start(false, a, b).close();
    start(true, b).close();
    assertRefused(a);
    start(true, b).close();
  }

  @Test
  void aDiskThatDroppedTheOtherBeforeACrashIsRefusedOnceTheOtherHasRun() throws IOException {
    start(false, a, b).close();
    LocalMirror.assemble("m", List.of(open(b)), ArrayOptions.DEFAULT.withRun(true), Env.system())
        .close(); // The superblock changes, but the record does not.
    start(Requirement.NO_CONTRADICTION, crashImage(a)).close();
    assertRefused(b);
    assertThatIOException()
        .as("I17: a start that the record contradicts")
        .isThrownBy(() -> start(Requirement.NO_CONTRADICTION, b).close())
        .isInstanceOfSatisfying(
            ArrayException.class,
            e -> assertThat(e.reason()).isNotEqualTo(ArrayException.Reason.FAILED));
    boot().revoke(array);
    start(Requirement.NO_CONTRADICTION, b).close();
  }

  @Test
  void anInaccessibleRecordPreventsOnlyADegradedStart() throws IOException {
    start(false, a, b).close();
    Path records = recordFile().getParent();
    Files.move(records, state.resolve("hidden"));
    Files.createSymbolicLink(records, records); // Every access now fails, even for root.
    assertThatIOException()
        .as("I17: a start that an inaccessible record misses")
        .isThrownBy(() -> start(false, crashImage(b)).close());
    start(false, a, b).close();
  }

  @Test
  void aStateDirectoryThatCannotExistPreventsNoStart() throws IOException {
    state = Files.createFile(directory.resolve("file")).resolve("state");
    start(false, b).close();
  }

  @Test
  void anArrayThatNeverRanHereIsRefused() {
    assertRefused(a);
  }

  @Test
  void aFailureIsRecordedBeforeTheNextWrite() throws IOException {
    create(BitmapKind.INTERNAL, a, b, c);
    try (LocalMirror mirror = start(false, a, b, c)) {
      mirror.array().members().fail(a.toString());
      write(mirror);
      assertRefused(crashImage(a));
      start(true, crashImage(b)).close();
    }
  }

  @Test
  void aReAddedDiskIsProvenAgain() throws IOException {
    try (LocalMirror mirror = start(false, a, b)) {
      mirror.array().members().fail(a.toString());
      write(mirror);
      mirror.array().members().reAdd(a.toString());
      Awaitility.await().atMost(TestTimeout.AFTER).until(() -> !mirror.array().status().degraded());
    }
    start(true, a).close();
  }

  @Test
  void aSpareIsProvenOnlyAfterItHasReplacedAMember() throws IOException {
    try (var file = new RandomAccessFile(c.toFile(), "rw")) {
      file.setLength(DISK_BYTES);
    }
    try (LocalMirror mirror = start(false, a, b)) {
      mirror.add(c);
      assertThat(new CurrentDiskFile(recordFile().getParent(), array).read()).hasSize(2);
      mirror.array().members().fail(a.toString());
      Awaitility.await().atMost(TestTimeout.AFTER).until(() -> !mirror.array().status().degraded());
    }
    assertRefused(a);
    start(true, c).close();
  }

  @Test
  void aRevokedRecordProvesNothing() throws IOException {
    start(false, a, b).close();
    boot().revoke(array);
    assertRefused(a);
  }

  @Test
  void aDiskThatAnotherProgramHasUsedIsRefused() throws IOException {
    start(false, a, b).close();
    LocalMirror.assemble(a, b).close();
    assertRefused(a);
  }

  /** Linux restores the event count when an array becomes clean again. */
  @Test
  void aRewrittenSuperblockWithTheSameEventCountIsRefused() throws IOException {
    start(false, a, b).close();
    try (BlockDevice disk = open(a)) {
      Superblock own = DiskOpener.readSuperblock(disk).orElseThrow();
      SuperblockWriter.store(disk, own.toBuilder().utime(own.utime() + 1).build());
    }
    assertRefused(a);
  }

  @Test
  void aClusteredArrayIsNeverProven() throws IOException {
    create(BitmapKind.CLUSTERED, a, b);
    ArrayOptions forced = ArrayOptions.DEFAULT.withForce(true);
    NodeMirrorAssembler.assemble(
            "m",
            List.of(open(a), open(b)),
            forced,
            boot().forAssembly(Requirement.NONE),
            Env.system())
        .close();
    assertThat(boot().hasRecord(array)).isFalse();
  }

  @Test
  void aStateFileOfAnEarlierReleaseRevokesTheRecordForGood() throws IOException {
    start(false, a, b).close();
    Files.writeString(state.resolve("node"), "{\"arrays\":[]}");
    assertRefused(a);
    assertRefused(a);
  }

  @Test
  void aRecordFromABackupProvesNothing() throws IOException {
    start(false, a, b).close();
    byte[] backup = Files.readAllBytes(recordFile());
    Path stamp = Path.of(recordFile() + ".stamp");
    Object before = Files.getAttribute(stamp, "unix:ctime");
    // The clock of a file system advances in steps.
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> {
          start(false, b).close();
          return !Files.getAttribute(stamp, "unix:ctime").equals(before);
        });
    Files.write(recordFile(), backup);
    assertRefused(a);
  }

  @Test
  void readsTheDocumentedFormatAndNothingElse() throws IOException {
    var file = new CurrentDiskFile(state, array);
    var device = new UUID(1, 2);
    String text =
        "{\"version\":1,\"stamp\":\"%s\",\"disks\":[{\"device\":\"%s\",\"events\":7,\"utime\":9}]}\n"
            .formatted(file.renewStamp(), device);
    Files.writeString(file.path(), text);
    assertThat(file.readIfOriginal()).containsExactly(new SuperblockVersion(device, 7, 9));

    List<String> damaged =
        new ArrayList<>(
            List.of(text.replace(":1,", ":2,"), "null", "{}", "{\"version\":1,\"disks\":[null]}"));
    for (int length = 0; length < text.length() - 1; length++) {
      damaged.add(text.substring(0, length));
    }
    for (String content : damaged) {
      Files.writeString(file.path(), content);
      assertThat(file.readIfOriginal()).as(content).isEmpty();
    }
  }

  @Test
  void aFullFileSystemStillRecordsAFailure() throws Exception {
    create(BitmapKind.INTERNAL, a, b, c);
    try (MountedDirectory var = MountedDirectory.small(state)) {
      try (LocalMirror mirror = start(false, a, b, c)) {
        var.fill();
        mirror.array().members().fail(a.toString());
        write(mirror);
      }
      assertRefused(a);
      start(true, b).close();
    }
  }

  @Test
  void aRecordThatCannotBeReplacedIsDeleted() throws IOException {
    start(false, a, b).close();
    Path stamp = Path.of(recordFile() + ".stamp");
    Files.delete(stamp);
    Files.createDirectory(stamp);
    try (LocalMirror mirror = start(false, b)) {
      write(mirror);
      assertThat(recordFile()).as("I17: the outdated record").doesNotExist();
    }
  }

  @Test
  void noWriteSucceedsWhileAReadOnlyRecordListsAFailedDisk() throws Exception {
    try (MountedDirectory var = MountedDirectory.small(state);
        LocalMirror mirror = start(false, a, b)) {
      var.makeReadOnly();
      try (var file = new RandomAccessFile(a.toFile(), "rw")) {
        file.setLength(0);
      }
      assertThatIOException()
          .as("I17: a write that a listed disk misses")
          .isThrownBy(() -> write(mirror));
      var.makeWritable();
      write(mirror);
    }
  }

  @Test
  void aReadOnlyRecordPreventsOnlyAStartWithoutOneOfItsDisks() throws Exception {
    try (MountedDirectory var = MountedDirectory.small(state)) {
      start(false, a, b).close();
      var.makeReadOnly();
      Path alone = crashImage(b);
      assertThatIOException().isThrownBy(() -> start(false, alone).close());
      try (LocalMirror mirror = start(false, a, b)) {
        mirror.array().members().fail(a.toString());
        write(mirror);
      }
      assertRefused(a);
    }
  }
}
