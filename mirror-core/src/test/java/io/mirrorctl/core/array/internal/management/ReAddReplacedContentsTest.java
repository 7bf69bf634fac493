package io.mirrorctl.core.array.internal.management;

import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.Members;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests re-adding a failed disk whose contents have been replaced by something else. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ReAddReplacedContentsTest {
  private static final ArrayOptions FORCE = ArrayOptions.DEFAULT.withForce(true);

  private static byte[] contents(SimDisk disk) {
    return disk.peek(0, (int) disk.sizeBytes());
  }

  /** Replaces the contents of the disk with those of another disk. */
  private static void replaceContents(SimDisk disk, byte[] contents) {
    disk.corrupt(0, contents);
  }

  private static void assertReAddRefused(
      SimDisk disk, String expectedMessage, ThrowingCallable reAdd) {
    byte[] before = contents(disk);
    assertThatThrownBy(reAdd)
        .isInstanceOfSatisfying(
            ArrayException.class,
            e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED))
        .hasMessageContaining(disk.name() + " is not the expected disk")
        .hasMessageContaining(expectedMessage);
    assertThat(contents(disk)).isEqualTo(before);
  }

  private static void assertReAddRefused(BitmapKind kind, byte[] contents, String expectedMessage)
      throws IOException {
    List<SimDisk> disks = newDisks(kind, 2);
    try (LocalMirror mirror = ArrayRig.assemble(FORCE, disks)) {
      Members members = mirror.array().members();
      members.fail("disk1");
      replaceContents(disks.get(1), contents);
      assertReAddRefused(disks.get(1), expectedMessage, () -> members.dryRun().reAdd("disk1"));
      assertReAddRefused(disks.get(1), expectedMessage, () -> members.reAdd("disk1"));
      assertThat(ArrayRig.state(mirror, disks.get(1))).isInstanceOf(MemberState.Faulty.class);
    }
  }

  @ParameterizedTest
  @EnumSource(BitmapKind.class)
  void anotherArraysDiskIsLeftAlone(BitmapKind kind) throws Exception {
    assertReAddRefused(kind, contents(newDisks(kind, 2).get(1)), "a member of md array");
  }

  @ParameterizedTest
  @EnumSource(BitmapKind.class)
  void anEmptyDiskIsNotRebuiltWithoutARequest(BitmapKind kind) throws Exception {
    assertReAddRefused(kind, new byte[(int) ArrayRig.DISK_BYTES], "no data");
  }

  @Test
  void anotherProgramsDiskIsLeftAlone() throws Exception {
    byte[] volume = new byte[(int) ArrayRig.DISK_BYTES];
    byte[] magic = "LUKS\u00ba\u00be".getBytes(StandardCharsets.ISO_8859_1);
    System.arraycopy(magic, 0, volume, 0, magic.length);
    assertReAddRefused(BitmapKind.INTERNAL, volume, "LUKS");
  }

  @Test
  void aMemberIsNotAddedTwice() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = ArrayRig.assemble(FORCE, disks)) {
      mirror.array().members().fail("disk1");
      replaceContents(disks.get(1), contents(disks.get(0)));
      assertReAddRefused(
          disks.get(1),
          "the disk that the array also uses as disk0",
          () -> mirror.array().members().reAdd("disk1"));
    }
  }

  @Test
  void aDiskThatWasUsedSeparatelyIsLeftAlone() throws Exception {
    List<SimDisk> disks = newDisks(2);
    try (LocalMirror mirror = ArrayRig.assemble(FORCE, disks)) {
      SimDisk splitCopy = DiskImage.of(disks.get(1)).disk("half", ArrayRig.DISK_BYTES);
      mirror.array().members().fail("disk1");
      for (int start = 0; start < 3; start++) {
        try (LocalMirror alone = ArrayRig.assemble(FORCE.withRun(true), List.of(splitCopy))) {
          write(alone, 0, 7, 4096);
        }
        splitCopy = splitCopy.reopen();
      }
      replaceContents(disks.get(1), contents(splitCopy));
      byte[] before = contents(disks.get(1));
      assertThatThrownBy(() -> mirror.array().members().reAdd("disk1"))
          .hasMessageContaining("was used without this array's members");
      assertThat(contents(disks.get(1))).isEqualTo(before);
    }
  }

  @ParameterizedTest
  @EnumSource(BitmapKind.class)
  void anOlderSnapshotOfTheDiskReceivesAllMissingData(BitmapKind kind) throws Exception {
    List<SimDisk> disks = newDisks(kind, 2);
    try (LocalMirror mirror = ArrayRig.assemble(FORCE, disks)) {
      byte[] older = contents(disks.get(1));
      write(mirror, 0, 1, 4096);
      mirror.array().clearIdleBits(); // This ensures that no bit records the write.
      mirror.array().members().fail("disk1");
      replaceContents(disks.get(1), older);
      mirror.array().members().reAdd("disk1");
      awaitInSync(mirror);
      assertThat(ArrayRig.state(mirror, disks.get(1))).isEqualTo(new MemberState.InSync());
      assertEqualData(disks.get(0), disks.get(1));
    }
  }

  @Test
  void noNodeOfASharedArrayWritesToAnotherArraysDisk() throws Exception {
    List<SimDisk> disks = ClusteredArrayRig.clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.array().members().fail("disk1");
      replaceContents(disks.get(1), contents(ArrayRig.newDisks(BitmapKind.CLUSTERED, 2).get(1)));
      for (TestNode node : List.of(one, two)) {
        assertReAddRefused(disks.get(1), "a member of md array", () -> node.reAdd(1));
      }
      assertThat(List.of(one, two))
          .allMatch(
              node -> node.array().status().members().get(1).state() instanceof MemberState.Faulty);
    }
  }
}
