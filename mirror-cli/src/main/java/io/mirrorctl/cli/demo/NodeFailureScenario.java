package io.mirrorctl.cli.demo;

import static io.mirrorctl.cli.demo.DemoSteps.require;
import static io.mirrorctl.cli.demo.DemoSteps.seconds;

import io.mirrorctl.cli.demo.DemoSteps.DemoNode;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.soak.TestArrayMemberFiles;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.List;
import java.util.OptionalLong;

/**
 * The default demo scenario, in which one of two nodes is killed during writes. Each step prints
 * its result.
 */
final class NodeFailureScenario {
  /**
   * The intended duration of the resync. The demo slows the resync down so that the user can watch
   * it.
   */
  private static final int RESYNC_SECONDS = 2;

  /**
   * The lowest resync speed limit that the demo sets. This limit is higher than the minimum resync
   * rate that an array maintains even while clients are active.
   */
  private static final long MIN_SPEED = 16L << 20;

  private final DemoInputFile input;
  private final DemoDataSource inverted;
  private final DemoSteps steps;
  private final Env env;
  private long acknowledged;
  private long unacknowledged;

  NodeFailureScenario(DemoInputFile input, DemoSteps steps) {
    this.input = input;
    this.inverted = input.inverted();
    this.steps = steps;
    this.env = steps.env();
  }

  CommandOutputReport run() throws IOException, InterruptedException {
    steps.createDisks(input.bytes());
    steps.startNodes(_ -> List.of(), false);
    DemoNode first = steps.first();
    DemoNode second = steps.last();
    String sha256 = writeAndReadBack(first, second);
    var writer = new DemoDataWriter(inverted, input.bytes(), env);
    // On a slow machine, the resync would otherwise end before the steps that must precede it.
    steps.postponeResync();
    kill(first, writer);
    TestArrayMemberFiles.Inspection inspection = steps.disks().inspect();
    throttleResync(second, inspection);
    DemoVerificationResult before = verify(second, writer);
    steps.printStep(
        "n2 immediately returns all acknowledged data. Each 4 KiB block that was in"
            + " flight is either entirely old or entirely new (%s is new).",
        ByteSize.format(before.unacknowledgedNewBytes()));
    reportBitmaps(inspection);
    long takeover = steps.awaitTakeover();
    long recovery = recover(inspection);
    DemoVerificationResult after = verify(second, writer);
    require(
        after.sha256().equals(before.sha256()),
        "the data read through n2 had SHA-256 %s before the resync and %s after it",
        before.sha256(),
        after.sha256());
    steps.printStep("n2 returns the same data as before the resync: the SHA-256 matches.");
    finish(second, writer);
    steps.stopAndVerify();
    return CommandOutputReport.builder()
        .data("bytes", input.bytes())
        .data("sha256", sha256)
        .data("acknowledgedBytes", acknowledged)
        .data("unansweredBytes", unacknowledged)
        .data("takeoverMillis", takeover)
        .data("recoveryMillis", recovery)
        .data("chunks", inspection.chunks())
        .data("dirtyChunks", inspection.dirty().cardinality())
        .data("differingChunks", inspection.differing().cardinality())
        .build();
  }

  private String writeAndReadBack(DemoNode writeNode, DemoNode readNode) throws IOException {
    String expected = input.sha256(input.bytes());
    long start = env.millis();
    try (NbdDevice mirror = steps.connect(writeNode)) {
      new DemoDataWriter(input, input.bytes(), env).writeRemaining(mirror::write);
      mirror.flush();
    }
    long written = env.millis();
    try (NbdDevice mirror = steps.connect(readNode)) {
      String found = sha256(mirror);
      require(
          found.equals(expected),
          "the data read through n2 has SHA-256 %s instead of %s",
          found,
          expected);
    }
    steps.printStep(
        "A client writes %s of %s through n1 over NBD (%s) and reads it back through n2"
            + " (%s). The SHA-256 matches the input: %s.",
        ByteSize.format(input.bytes()),
        input.path(),
        seconds(written - start),
        seconds(env.millis() - written),
        expected);
    return expected;
  }

  private String sha256(NbdDevice mirror) throws IOException {
    DemoDataSource source = mirror::read;
    return source.sha256(input.bytes());
  }

  private void kill(DemoNode node, DemoDataWriter writer) throws IOException {
    long killAt = input.bytes() / 10 * (3 + env.random().nextInt(5));
    try (NbdDevice mirror = steps.connect(node)) {
      writer.writeUntilKilled(mirror::write, killAt, steps::killFirst);
    }
    acknowledged = writer.acknowledgedBytes();
    unacknowledged = writer.unacknowledgedBytes();
    steps.printStep(
        "The client starts overwriting the data through n1, with every bit inverted."
            + " The demo kills n1 with SIGKILL in mid-write, with %s acknowledged and %s in"
            + " flight.",
        ByteSize.format(acknowledged), ByteSize.format(unacknowledged));
  }

  /** Throttles the resync, so that its progress is visible. */
  private void throttleResync(DemoNode node, TestArrayMemberFiles.Inspection inspection)
      throws IOException, InterruptedException {
    long bytes = (long) inspection.dirty().cardinality() * TestArrayMemberFiles.CHUNK_BYTES;
    long speed = Math.max(MIN_SPEED, bytes / RESYNC_SECONDS);
    node.client()
        .call(
            NodeRequest.Sync.limiting(
                DemoSteps.ARRAY, OptionalLong.empty(), OptionalLong.of(speed)));
  }

  private DemoVerificationResult verify(DemoNode node, DemoDataWriter writer) throws IOException {
    try (NbdDevice mirror = steps.connect(node)) {
      DemoVerificationResult result =
          DemoVerificationResult.verify(mirror::read, input.bytes(), input, inverted, writer);
      require(
          result.firstBadOffset() < 0,
          "at byte %d, %s returned data that matches neither an acknowledged write nor a"
              + " write in flight",
          result.firstBadOffset(),
          node.name());
      return result;
    }
  }

  private void reportBitmaps(TestArrayMemberFiles.Inspection inspection) throws CommandException {
    require(
        inspection.unmarkedMismatches().isEmpty(),
        "the disks differ in chunks %s, which no bitmap marks dirty",
        inspection.unmarkedMismatches());
    require(
        !inspection.dirty().isEmpty(), "n1 was killed while writing, but all bitmaps are clean");
    steps.printStep(
        "The write-intent bitmaps mark %d of %d chunks of %s as dirty. The disks differ"
            + " in %d of the dirty chunks and nowhere else.",
        inspection.dirty().cardinality(),
        inspection.chunks(),
        ByteSize.format(TestArrayMemberFiles.CHUNK_BYTES),
        inspection.differing().cardinality());
  }

  private long recover(TestArrayMemberFiles.Inspection inspection)
      throws IOException, InterruptedException {
    long start = env.millis();
    steps.awaitEqualDisks();
    long elapsedMillis = env.millis() - start;
    steps.printStep(
        "n2 resynced the %d dirty chunks in %s (throttled to make the progress"
            + " visible). Both disks now hold the same data.",
        inspection.dirty().cardinality(), seconds(elapsedMillis));
    return elapsedMillis;
  }

  private void finish(DemoNode node, DemoDataWriter writer) throws IOException {
    String expected = inverted.sha256(input.bytes());
    try (NbdDevice mirror = steps.connect(node)) {
      writer.writeRemaining(mirror::write);
      mirror.flush();
      String found = sha256(mirror);
      require(
          found.equals(expected),
          "the data read through n2 has SHA-256 %s instead of %s",
          found,
          expected);
    }
    steps.printStep(
        "The client finishes writing through n2. The result has the expected SHA-256: %s.",
        expected);
  }
}
