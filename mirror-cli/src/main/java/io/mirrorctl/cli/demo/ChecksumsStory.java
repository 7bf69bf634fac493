package io.mirrorctl.cli.demo;

import static io.mirrorctl.cli.demo.DemoScenes.ARRAY;
import static io.mirrorctl.cli.demo.DemoScenes.require;

import io.mirrorctl.cli.demo.DemoScenes.DemoNode;
import io.mirrorctl.cli.output.Report;
import io.mirrorctl.cli.soak.TwoDisks;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.stream.LongStream;

/** Bytes of one disk change; the client reads the right ones, and the disk is mended. */
record ChecksumsStory(DemoInput input, DemoScenes scenes) {

  Report tell() throws IOException, InterruptedException {
    long chunks = Math.ceilDiv(input.bytes(), TwoDisks.CHUNK_BYTES);
    DemoNode node = start(chunks * TwoDisks.CHUNK_BYTES);
    String sha256 = input.sha256(input.bytes());
    long byReads;
    try (NbdDevice mirror = scenes.connect(node)) {
      write(mirror, sha256);
      spoil(chunks);
      byReads = read(node, mirror, sha256, chunks);
    }
    long byCheck = mend(node, chunks, byReads);
    scenes.end();
    return Report.builder()
        .data("bytes", input.bytes())
        .data("sha256", sha256)
        .data("changedBlocks", chunks)
        .data("mendedByReads", byReads)
        .data("mendedByCheck", byCheck)
        .build();
  }

  private DemoNode start(long bytes) throws IOException, InterruptedException {
    TwoDisks disks = scenes.disks();
    disks.createWithChecksums(ARRAY, bytes);
    DemoNode node = scenes.startAlone();
    node.client()
        .ask(new NodeRequest.Wait(ARRAY, NodeRequest.Wait.Until.CHECKSUMS, OptionalLong.empty()));
    scenes.step(
        "Two files play the disks: %s and %s. A mirror of %s with checksums is made of them, and"
            + " node n1 (process %d) has it in use.",
        disks.files().getFirst(),
        disks.files().getLast(),
        ByteSize.text(bytes),
        node.process().pid());
    return node;
  }

  private void write(NbdDevice mirror, String sha256) throws IOException {
    new DemoCopy(input, input.bytes(), scenes.env()).finish(mirror::write);
    mirror.flush();
    scenes.step(
        "%s of %s are written over NBD: SHA-256 %s.",
        ByteSize.text(input.bytes()), input.path(), sha256);
  }

  private void spoil(long chunks) throws IOException {
    TwoDisks disks = scenes.disks();
    disks.spoilFirst(LongStream.range(0, chunks).map(i -> i * TwoDisks.CHUNK_BYTES).toArray());
    int differing = disks.inspect().differing().cardinality();
    require(differing == chunks, "the disks differ in %d places, not %d", differing, chunks);
    scenes.step(
        "One byte in each MiB of %s is changed, without the node's knowledge. The disks differ in %d"
            + " places, and neither reports an error: a plain mirror cannot say which is right.",
        disks.files().getFirst().getFileName(), differing);
  }

  /** Returns how many blocks that has mended. */
  private long read(DemoNode node, NbdDevice mirror, String wanted, long changed)
      throws IOException, InterruptedException {
    DemoText text = mirror::read;
    String found = text.sha256(input.bytes());
    require(found.equals(wanted), "n1 gives SHA-256 %s, not %s", found, wanted);
    long mended = wrongBlocks(node);
    int left = scenes.disks().inspect().differing().cardinality();
    require(left == changed - mended, "%d blocks count as mended, and %d differ", mended, left);
    scenes.step(
        "The client reads everything, and gets the right data: SHA-256 equal. %d of its reads met a"
            + " changed block; n1 took it from the other disk, and rewrote it.",
        mended);
    return mended;
  }

  /** Returns how many blocks that has mended. */
  private long mend(DemoNode node, long changed, long before)
      throws IOException, InterruptedException {
    ScrubResult result =
        node.client().ask(new NodeRequest.Scrub(ARRAY, false, Optional.empty(), true));
    long all = wrongBlocks(node);
    require(result.complete() && !result.leavesFaults(), "the check ended with %s", result);
    require(all == changed, "%d blocks were changed, and %d found wrong", changed, all);
    scenes.step(
        "The other reads went to the good disk. mirrorctl check %s --mend, which a timer can run each"
            + " month, mends the remaining %d blocks.",
        ARRAY, all - before);
    return all - before;
  }

  /** Of the disk that was changed; the other one must have none. */
  private static long wrongBlocks(DemoNode node) throws IOException, InterruptedException {
    List<ArrayDetail.Member> disks = node.client().ask(new NodeRequest.Detail(ARRAY)).members();
    require(disks.getLast().wrongBlocks() == 0, "the good disk is blamed: %s", disks.getLast());
    return disks.getFirst().wrongBlocks();
  }
}
