package io.mirrorctl.core.array.internal.metadata;

import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests a member's file that is truncated or overwritten with another file while the array is in
 * use.
 */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ReplacedMemberFileTest {
  private static final long FILE_BYTES = 8 << 20;
  private static final int LENGTH = 64 << 10;

  @TempDir private Path directory;

  private final AtomicLong clockOffsetNanos = new AtomicLong();
  private Path first;
  private Path second;
  private LocalMirror mirror;
  private List<ArrayEvent> events;

  @BeforeEach
  void start() throws IOException {
    first = directory.resolve("a");
    second = directory.resolve("b");
    createArray("any:test", first, second);
    mirror = LocalMirror.assemble("test", open(first, second), ArrayOptions.DEFAULT, env());
    events = ArrayRig.record(mirror);
    write(mirror, 0, 1, LENGTH);
    mirror.flush();
  }

  @AfterEach
  void stop() throws IOException {
    mirror.close();
  }

  private static void createArray(String name, Path... files) throws IOException {
    new NewFiles(List.of(files), FILE_BYTES, ArrayRig.CHUNK)
        .make(name, BitmapKind.INTERNAL, "", 1, Env.system());
  }

  private static List<BlockDevice> open(Path... files) throws IOException {
    List<BlockDevice> disks = new ArrayList<>();
    for (Path file : files) {
      disks.add(FileDevice.open(file, new DeviceAccess.Exclusive()));
    }
    return disks;
  }

  private Env env() {
    Env system = Env.system();
    return new Env(
        new Ticker() {
          @Override
          public long read() {
            return system.ticker().read() + clockOffsetNanos.get();
          }
        },
        system.wallClock(),
        system.random(),
        system.io(),
        system.timer());
  }

  /**
   * Leaves the array unused for long enough that the next write is the first after an idle period.
   */
  private void simulateIdlePeriod() throws IOException {
    for (int pass = 0; pass < 4; pass++) {
      ArrayInternals.of(mirror.array()).bitmap().sweep();
    }
    clockOffsetNanos.addAndGet(TimeUnit.MINUTES.toNanos(1));
  }

  /** Overwrites a file in place, as {@code cp} does. */
  private static void copyOver(Path from, Path to) throws IOException {
    Files.write(
        to,
        Files.readAllBytes(from),
        StandardOpenOption.WRITE,
        StandardOpenOption.TRUNCATE_EXISTING);
  }

  private MemberState stateOfFirst() {
    return mirror.array().status().members().stream()
        .filter(member -> member.disk().equals(first.toString()))
        .findFirst()
        .orElseThrow()
        .state();
  }

  private void assertFirstIsNotWritten(Path other, String found) throws IOException {
    byte[] content = Files.readAllBytes(other);
    simulateIdlePeriod();
    copyOver(other, first);
    write(mirror, 0, 2, LENGTH);
    assertThat(stateOfFirst())
        .isInstanceOfSatisfying(
            MemberState.Faulty.class, faulty -> assertThat(faulty.cause()).contains(found));
    assertThat(Files.readAllBytes(first)).isEqualTo(content);
    assertThat(read(mirror, 0, LENGTH)).isEqualTo(bytes(2, LENGTH));
    assertThat(List.copyOf(events))
        .anyMatch(event ->
            event instanceof ArrayEvent.OtherDisk(String disk, String what)
                && disk.equals(first.toString())
                && what.contains(found));
  }

  @Test
  void anotherArraysDiskIsNotWritten() throws IOException {
    Path other = directory.resolve("other");
    createArray("any:web", other, directory.resolve("its mirror"));
    assertFirstIsNotWritten(other, "web");
  }

  @Test
  void anEmptyFileIsNotWritten() throws IOException {
    Path empty = directory.resolve("empty");
    try (var file = new RandomAccessFile(empty.toFile(), "rw")) {
      file.setLength(FILE_BYTES);
    }
    assertFirstIsNotWritten(empty, "no md superblock");
  }

  @Test
  void theOtherMemberIsNotWrittenTwice() throws IOException {
    Path copy = Files.copy(second, directory.resolve("copy"));
    assertFirstIsNotWritten(copy, "the disk that the array also uses as " + second);
  }

  @Test
  void anOlderStateOfTheFileIsNotWritten() throws IOException {
    Path backup = Files.copy(first, directory.resolve("backup"));
    write(mirror, LENGTH, 3, LENGTH);
    assertFirstIsNotWritten(backup, "an older state of itself");
  }

  @Test
  void aTruncatedFileDoesNotReturnZeroes() throws IOException {
    write(mirror, 4 << 20, 1, LENGTH);
    try (var file = new RandomAccessFile(first.toFile(), "rw")) {
      file.setLength(0);
    }
    write(mirror, 5 << 20, 2, LENGTH);
    for (int turn = 0; turn < 8; turn++) {
      assertThat(read(mirror, 0, LENGTH)).isEqualTo(bytes(1, LENGTH));
      assertThat(read(mirror, 4 << 20, LENGTH)).isEqualTo(bytes(1, LENGTH));
    }
    assertThat(stateOfFirst()).isInstanceOf(MemberState.Faulty.class);
    assertThat(first).isEmptyFile();
  }

  @Tag("slow")
  @Test
  void aTruncatedFileIsDetectedWhileTheArrayIsIdle() throws IOException {
    simulateIdlePeriod();
    try (var file = new RandomAccessFile(first.toFile(), "rw")) {
      file.setLength(0);
    }
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() ->
            assertThat(stateOfFirst().toString()).contains("was truncated while it was in use"));
  }

  @Test
  void aReplacedFileIsNotUsedEvenIfItIsTheLastMember() throws IOException {
    mirror.array().members().fail(second.toString());
    Path empty = directory.resolve("empty");
    try (var file = new RandomAccessFile(empty.toFile(), "rw")) {
      file.setLength(FILE_BYTES);
    }
    simulateIdlePeriod();
    copyOver(empty, first);
    assertThatThrownBy(() -> write(mirror, 0, 2, LENGTH))
        .hasMessageContainingAll("a different disk", first.toString());
    assertThatThrownBy(() -> read(mirror, 0, LENGTH))
        .hasMessageContaining(first + " has no md superblock");
    mirror.close();
    assertThat(Files.mismatch(first, empty)).isEqualTo(-1);
  }

  @Test
  void theCorrectFileIsReAdded() throws IOException {
    Path backup = Files.copy(first, directory.resolve("backup"));
    Path empty = directory.resolve("empty");
    try (var file = new RandomAccessFile(empty.toFile(), "rw")) {
      file.setLength(FILE_BYTES);
    }
    assertFirstIsNotWritten(empty, "no md superblock");
    assertThatThrownBy(() -> mirror.array().members().reAdd(first.toString()))
        .hasMessageContaining("is not the expected disk");
    copyOver(backup, first);
    mirror.array().members().reAdd(first.toString());
    awaitInSync(mirror);
    assertThat(stateOfFirst()).isEqualTo(new MemberState.InSync());
  }
}
