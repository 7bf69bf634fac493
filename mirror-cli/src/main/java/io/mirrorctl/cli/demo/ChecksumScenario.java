package io.mirrorctl.cli.demo;

import static io.mirrorctl.cli.demo.DemoSteps.ARRAY;
import static io.mirrorctl.cli.demo.DemoSteps.require;

import io.mirrorctl.cli.demo.DemoSteps.DemoNode;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.soak.TestArrayMemberFiles;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import java.io.IOException;
import java.util.List;
import java.util.OptionalLong;
import java.util.stream.LongStream;

/**
 * The checksum demo. The demo corrupts bytes of one disk, and shows that the client reads the
 * correct data and that the disk is repaired.
 */
record ChecksumScenario(DemoInputFile input, DemoSteps steps) {

  CommandOutputReport run() throws IOException, InterruptedException {
    long chunks = Math.ceilDiv(input.bytes(), TestArrayMemberFiles.CHUNK_BYTES);
    DemoNode node = start(chunks * TestArrayMemberFiles.CHUNK_BYTES);
    String sha256 = input.sha256(input.bytes());
    long repairedByReads;
    try (NbdDevice mirror = steps.connect(node)) {
      write(mirror, sha256);
      corrupt(chunks);
      repairedByReads = read(node, mirror, sha256, chunks);
    }
    long repairedByCheck = repairByCheck(node, chunks, repairedByReads);
    steps.stopAndVerify();
    return CommandOutputReport.builder()
        .data("bytes", input.bytes())
        .data("sha256", sha256)
        .data("changedBlocks", chunks)
        .data("mendedByReads", repairedByReads)
        .data("mendedByCheck", repairedByCheck)
        .build();
  }

  private DemoNode start(long bytes) throws IOException, InterruptedException {
    TestArrayMemberFiles disks = steps.disks();
    disks.createWithChecksums(ARRAY, bytes);
    DemoNode node = steps.startStandalone();
    node.client()
        .call(new NodeRequest.Wait(ARRAY, NodeRequest.Wait.Until.CHECKSUMS, OptionalLong.empty()));
    steps.printStep(
        "Two files act as disks: %s and %s. They form a %s mirror with checksums, which"
            + " node n1 (process %d) serves.",
        disks.files().getFirst(),
        disks.files().getLast(),
        ByteSize.format(bytes),
        node.process().pid());
    return node;
  }

  private void write(NbdDevice mirror, String sha256) throws IOException {
    new DemoDataWriter(input, input.bytes(), steps.env()).writeRemaining(mirror::write);
    mirror.flush();
    steps.printStep(
        "A client writes %s of %s over NBD (SHA-256 %s).",
        ByteSize.format(input.bytes()), input.path(), sha256);
  }

  private void corrupt(long chunks) throws IOException {
    TestArrayMemberFiles disks = steps.disks();
    disks.corruptFirst(
        LongStream.range(0, chunks).map(i -> i * TestArrayMemberFiles.CHUNK_BYTES).toArray());
    int differing = disks.inspect().differing().cardinality();
    require(differing == chunks, "the disks differ in %d places, not %d", differing, chunks);
    steps.printStep(
        "The demo corrupts one byte in each MiB of %s, bypassing the node. The disks"
            + " differ in %d places, but neither reports an error, so a mirror without"
            + " checksums could not identify the correct copy.",
        disks.files().getFirst().getFileName(), differing);
  }

  /** Reads all data back, and returns the number of blocks that the reads have repaired. */
  private long read(DemoNode node, NbdDevice mirror, String expected, long corrupted)
      throws IOException, InterruptedException {
    DemoDataSource source = mirror::read;
    String found = source.sha256(input.bytes());
    require(
        found.equals(expected),
        "the data read through n1 has SHA-256 %s instead of %s",
        found,
        expected);
    long repaired = corruptBlocks(node);
    int left = steps.disks().inspect().differing().cardinality();
    require(
        left == corrupted - repaired,
        "%d blocks were reported as repaired, but %d still differ",
        repaired,
        left);
    steps.printStep(
        "The client reads everything back and gets the correct data: the SHA-256"
            + " matches. %d reads hit a corrupt block; each time, n1 used the copy on the"
            + " other disk and repaired the block.",
        repaired);
    return repaired;
  }

  /** Runs {@code check --mend}, and returns the number of blocks that it has repaired. */
  private long repairByCheck(DemoNode node, long corrupted, long before)
      throws IOException, InterruptedException {
    ScrubResult result = node.client().call(NodeRequest.Scrub.checking(ARRAY).withMend(true));
    long all = corruptBlocks(node);
    require(result.complete() && !result.leavesFaults(), "the check returned %s", result);
    require(all == corrupted, "%d blocks were corrupted, but %d were detected", corrupted, all);
    steps.printStep(
        "The other reads went to the intact disk. mirrorctl check %s --mend, which a"
            + " timer can run monthly, repairs the remaining %d blocks.",
        ARRAY, all - before);
    return all - before;
  }

  /**
   * Returns the number of corrupt blocks that the node has found on the disk that the demo
   * corrupted. The demo fails if the node reports corrupt blocks on the intact disk.
   */
  private static long corruptBlocks(DemoNode node) throws IOException, InterruptedException {
    List<ArrayDetail.Member> disks = node.client().call(new NodeRequest.Detail(ARRAY)).members();
    require(
        disks.getLast().wrongBlocks() == 0,
        "the intact disk was reported as corrupt: %s",
        disks.getLast());
    return disks.getFirst().wrongBlocks();
  }
}
