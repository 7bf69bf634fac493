package io.mirrorctl.it;

import static io.mirrorctl.it.ChecksumArrays.MIB;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.tiers.Repetition;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests node processes whose disks are silently corrupted. */
@Tag("slow")
class ChecksumsIT {
  @TempDir Path directory;

  @Test
  void aClientReadsWhatItWroteAndTheDiskIsRepaired() throws Exception {
    List<Path> disks = ChecksumArrays.create(directory);
    try (NodeProcess node = ChecksumArrays.startStandalone(directory, "n1", disks)) {
      ChecksumArrays.write(node, 0, 'x');
      ChecksumArrays.awaitChecksums(node);
      assertThat(node.terminate()).as(node.log()).isZero();
      MemberFiles.corrupt(disks.get(0), 0); // The read goes to one of the two disks.
      MemberFiles.corrupt(disks.get(1), 8192);
      node.restart();

      ChecksumArrays.assertFilledWith(node, 0, 'x');

      assertThat(ClusterNodes.detail(node).members())
          .extracting(ArrayDetail.Member::wrongBlocks)
          .contains(1L);
      ClusterNodes.eventually("the event", () -> node.log().contains("held wrong data in sectors"));
      assertThat(ChecksumArrays.checkAndRepair(node).leavesFaults()).isFalse();
      assertThat(node.terminate()).as(node.log()).isZero();
    }
    MemberFiles.assertEqualAndClean(disks);
  }

  /**
   * This test takes a minute, because nodes compute the checksums of written data only after an
   * idle period.
   */
  @Repetition(of = "aClientReadsWhatItWroteAndTheDiskIsRepaired")
  @Test
  void dataFromTwoNodesGetsChecksumsThatACheckUsesForRepair() throws Exception {
    List<Path> disks = ChecksumArrays.create(directory, "--cluster", "c");
    try (var nodes = new ClusterNodes(directory, Duration.ofSeconds(15))) {
      NodeProcess one = nodes.start("n1", "--assemble", MemberFiles.assemble("m", disks));
      NodeProcess two = nodes.start("n2", "--assemble", MemberFiles.assemble("m", disks));
      ChecksumArrays.write(one, 0, 'x');
      ChecksumArrays.write(two, 8 * MIB, 'y');
      ChecksumArrays.awaitChecksums(one);
      ChecksumArrays.awaitChecksums(two);
      MemberFiles.corrupt(disks.get(0), 0);
      MemberFiles.corrupt(disks.get(1), 8 * MIB);

      String output =
          MemberFiles.mirrorctl("check", "m", "--mend", "--socket", one.ready().socket())
              .run()
              .out();

      assertThat(output).contains("8 KiB differed and were repaired");
      ChecksumArrays.assertFilledWith(two, 0, 'x');
      ChecksumArrays.assertFilledWith(one, 8 * MIB, 'y');
      nodes.stopCleanly();
    }
    assertThat(MemberFiles.sameData(disks.get(0), disks.get(1))).isTrue();
  }
}
