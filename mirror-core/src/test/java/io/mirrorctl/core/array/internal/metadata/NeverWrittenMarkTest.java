package io.mirrorctl.core.array.internal.metadata;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.filled;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.write;
import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Suppliers;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.NeverWrittenMark;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests that a new array keeps its never-written mark until it may have been written. */
@ExtendWith(SuppressLogging.class)
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class NeverWrittenMarkTest {
  /** The offset of the tag of slot 0, whose only page begins at byte 8192. */
  private static final int TAG_OFFSET = 8192 + 4096 - 40;

  private static final NewArray SPEC = NewArray.of("test", "disk0", "disk1").withoutChecksums();

  private static void create(NewArray spec, List<SimDisk> disks) throws IOException {
    ArrayCreation.plan(spec.on(disks, Optional.empty()), Env.system()).overwrite();
  }

  private static boolean isNeverWritten(List<SimDisk> disks) throws IOException {
    try (LocalMirror mirror = assemble(disks)) {
      return mirror.array().isNeverWritten();
    }
  }

  private static void assertVoid(LocalMirror mirror) {
    assertThat(mirror.array().isNeverWritten()).as("a void mark").isFalse();
  }

  @Test
  void theMarkHasTheDocumentedLayout() throws IOException {
    SimDisk disk = newDisks(BitmapKind.CLUSTERED, 2).getFirst();
    for (int slot = 0; slot < 4; slot++) {
      assertThat(disk.peek(TAG_OFFSET + slot * 4096, 8)).isEqualTo("MirBlank".getBytes(US_ASCII));
    }
    assertThat(disk.peek(4096 + 0xC0 + 7, 1)[0] & 0xF0).isEqualTo(0x40);
    assertThat(NeverWrittenMark.hasRoom((4096 - 256 - 40) * 8)).isTrue();
    assertThat(NeverWrittenMark.hasRoom((4096 - 256 - 40) * 8 + 1)).isFalse();
  }

  @Test
  void theMarkSurvivesTheInitialResyncChecksumsAndRestarts() throws IOException {
    List<SimDisk> disks = disks(2);
    create(SPEC.withChecksums(Checksums.Verify.ALL), disks);
    // The resync has to copy this sector.
    disks.getLast().corrupt(ArrayRig.dataStart(disks.getLast()), ArrayRig.bytes(0xFF, 512));
    try (LocalMirror mirror = assemble(disks)) {
      awaitInSync(mirror);
      assertThat(ArrayRig.read(mirror, 0, 512)).containsOnly(0);
      mirror.flush();
      mirror.array().clearIdleBits();
      assertThat(mirror.array().isNeverWritten()).isTrue();
    }
    assertThat(isNeverWritten(reopen(disks))).isTrue();
  }

  enum Request {
    WRITE,
    UNALIGNED_WRITE,
    WRITE_ZEROES,
    UPDATE;

    void sendTo(BlockDevice device) throws IOException {
      switch (this) {
        case WRITE -> device.write(0, filled(1, 4096), WriteOption.NONE);
        case UNALIGNED_WRITE -> device.write(3, filled(1, 1), WriteOption.NONE);
        case WRITE_ZEROES -> device.writeZeroes(0, 4096, WriteOption.NONE);
        case UPDATE -> {
          var _ = device.update(0, 512, data -> data.put(0, (byte) 1) != null, WriteOption.NONE);
        }
      }
    }
  }

  @ParameterizedTest
  @EnumSource
  void everyKindOfWriteVoidsTheMark(Request request) throws IOException {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(mirror.array().isNeverWritten()).isTrue();
      request.sendTo(mirror.array().device());
      assertVoid(mirror);
    }
    assertThat(isNeverWritten(reopen(disks))).isFalse();
  }

  /** All bits of a new array are already set, so its first write needs no new bit. */
  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void noPowerCutLeavesBothDataAndTheMark(BitmapKind kind) throws IOException {
    boolean completed = false;
    for (int operations = 0; !completed; operations++) {
      List<SimDisk> disks = disks(2);
      ArrayRig.createArray(kind, false, disks, List.of());
      // This array has no resync thread, so every disk operation belongs to the write.
      MirrorArray array =
          MirrorArray.assemble(
              "test",
              disks,
              ArrayOptions.DEFAULT.withForce(true),
              ClusterPort.singleNode(),
              Env.system());
      var random = new Random(operations);
      Supplier<Boolean> powerCut =
          Suppliers.memoize(() -> {
            disks.forEach(disk -> disk.powerCut(random));
            return true;
          });
      var remaining = new AtomicInteger(operations);
      for (SimDisk disk : disks) {
        disk.setHook(_ -> {
          if (remaining.getAndDecrement() == 0) {
            var _ = powerCut.get();
          }
        });
      }
      try {
        array.device().write(0, filled(1, 4096), WriteOption.ONLY_DURABLE);
        completed = remaining.get() >= 0;
      } catch (IOException e) {
        assertThat(remaining.get()).as("the write failed before the power cut").isNegative();
      }
      var _ = powerCut.get();
      disks.forEach(disk -> disk.setHook(_ -> {}));
      assertThatThrownBy(array::close).isInstanceOf(IOException.class);

      for (SimDisk disk : reopen(disks)) {
        boolean blank = BlankDiskScanner.isZero(ByteBuffer.wrap(ArrayRig.data(disk)));
        assertThat(blank || !NeverWrittenMark.isOn(disk)).as("data under the mark").isTrue();
        assertThat(completed && blank).as("a lost write").isFalse();
      }
    }
  }

  @Test
  void aWriteOnOneNodeVoidsTheMarkOnAllNodes() throws Exception {
    List<SimDisk> disks = disks(2);
    ArrayRig.createArray(BitmapKind.CLUSTERED, false, disks, List.of());
    try (var cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      ClusteredArrayRig.awaitInSync(one);
      assertThat(cluster.nodes()).allMatch(node -> node.array().isNeverWritten());

      two.write(0, 1, 512);
      assertThat(one.array().isNeverWritten()).as("a void mark").isFalse();
      cluster.leave(two);
      TestNode successor = cluster.join();
      assertThat(successor.array().isNeverWritten()).as("a void mark").isFalse();
      cluster.leave(successor);
      cluster.leave(one);
      assertThat(cluster.join().array().isNeverWritten()).as("a void mark").isFalse();
    }
  }

  @Test
  void aTakeoverDoesNotRestoreTheMark() throws Exception {
    try (var cluster = new InProcessTestCluster(ClusteredArrayRig.clustered(2))) {
      TestNode survivor = cluster.join();
      TestNode writer = cluster.join();
      writer.write(0, 1, 512);
      cluster.kill(writer);
      ClusteredArrayRig.awaitInSync(survivor);
      assertThat(survivor.array().isNeverWritten()).as("a void mark").isFalse();
    }
  }

  /** Linux may have written to the disk while it was outside the array. */
  @Test
  void aReAddVoidsTheMark() throws IOException {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().fail("disk1");
      assertVoid(mirror);
      mirror.array().members().reAdd("disk1");
      awaitInSync(mirror);
      assertVoid(mirror);
    }
    assertThat(isNeverWritten(reopen(disks))).isFalse();
  }

  @Test
  void theMarkOfADiskThatMissedTheFirstWriteIsVoid() throws IOException {
    List<SimDisk> disks = newDisks(2);
    ArrayOptions degraded = ArrayOptions.DEFAULT.withRun(true).withForce(true);
    try (LocalMirror mirror = assemble(degraded, List.of(disks.getLast()))) {
      write(mirror, 0, 1, 512);
    }
    assertThat(NeverWrittenMark.isOn(disks.getFirst())).isTrue();
    try (LocalMirror mirror = assemble(degraded.withReadOnly(true), List.of(disks.getFirst()))) {
      assertVoid(mirror);
    }
    try (LocalMirror mirror = assemble(degraded, reopen(disks))) {
      assertVoid(mirror);
    }
  }

  @Test
  void aResizeVoidsTheMark() throws IOException {
    List<SimDisk> disks = disks(2);
    create(SPEC.withSizeBytes(1 << 20), disks);
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().members().growSize(4096, false, true);
      assertVoid(mirror);
    }
  }

  /** Linux replaces the update time before it writes data, and preserves the tags. */
  @Test
  void aSuperblockOfAnotherProgramVoidsTheMark() throws IOException {
    List<SimDisk> disks = newDisks(2);
    ArrayRig.rewrite(disks.getLast(), next -> next.utime(Superblock.toRawTime(Instant.EPOCH)));
    assertThat(isNeverWritten(disks)).as("a void mark").isFalse();
    assertThat(isNeverWritten(reopen(disks))).as("a void mark").isFalse();
  }

  @Test
  void anUnreadableTagIsNoProof() throws IOException {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = assemble(disks)) {
      var tag = SectorRange.coveringBytes(TAG_OFFSET, 8);
      disks.getLast().inject(SimFault.reads(tag, IoFailure.MEDIUM));
      assertVoid(mirror);
      disks.getLast().heal();
    }
  }

  @Test
  void anArrayThatIsCreatedWithForceOrOnFormerMembersHasNoMark() throws IOException {
    List<SimDisk> forced = disks(2);
    create(SPEC.withForce(), forced);
    assertThat(isNeverWritten(forced)).isFalse();

    List<SimDisk> reused = newDisks(2);
    reused.forEach(disk -> disk.corrupt(4096, new byte[4096]));
    create(SPEC.withAssumeClean(), reused);
    assertThat(isNeverWritten(reused)).isFalse();
  }
}
