package io.mirrorctl.cli.demo;

import static io.mirrorctl.cli.demo.DemoSteps.require;
import static io.mirrorctl.cli.demo.DemoSteps.seconds;

import io.mirrorctl.cli.demo.DemoSteps.DemoNode;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.soak.MemberFilePair;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.List;
import java.util.OptionalLong;

/**
 * The default demo scenario, in which one of two nodes is killed during writes. Each step prints
 * what it has shown.
 */
final class NodeFailureScenario {
  /** The target duration of the resync, so that a viewer can watch it. */
  private static final int SECONDS_TO_WATCH = 2;

  /**
   * The lowest resync speed limit that the demo sets. It is above the minimum resync rate, which an array maintains even while clients are active.
   */
  private static final long MIN_SPEED = 16L << 20;

  private final DemoInputFile input;
  private final DemoDataSource inverted;
  private final DemoSteps scenes;
  private final Env env;
  private long acknowledged;
  private long unanswered;

  NodeFailureScenario(DemoInputFile input, DemoSteps scenes) {
    this.input = input;
    this.inverted = input.inverted();
    this.scenes = scenes;
    this.env = scenes.env();
  }

  CommandOutputReport run() throws IOException, InterruptedException {
    scenes.createDisks(input.bytes());
    scenes.startNodes(_ -> List.of(), false);
    DemoNode first = scenes.first();
    DemoNode second = scenes.second();
    String sha256 = writeHereReadThere(first, second);
    var copy = new DemoDataWriter(inverted, input.bytes(), env);
    kill(first, copy);
    MemberFilePair.Inspection traces = scenes.disks().inspect();
    slowDown(second, traces);
    DemoVerificationResult before = verify(second, copy);
    scenes.step(
        "n2 immediately returns all acknowledged data. Each 4 KiB block that was in"
            + " flight is either entirely old or entirely new (%s is new).",
        ByteSize.text(before.unansweredNew()));
    reportBitmaps(traces);
    long takeover = scenes.awaitTakeover();
    long recovery = recover(traces);
    DemoVerificationResult after = verify(second, copy);
    require(
        after.sha256().equals(before.sha256()),
        "the data read through n2 had SHA-256 %s before the resync and %s after it",
        before.sha256(),
        after.sha256());
    scenes.step("n2 returns the same data as before the resync: the SHA-256 matches.");
    finish(second, copy);
    scenes.end();
    return CommandOutputReport.builder()
        .data("bytes", input.bytes())
        .data("sha256", sha256)
        .data("acknowledgedBytes", acknowledged)
        .data("unansweredBytes", unanswered)
        .data("takeoverMillis", takeover)
        .data("recoveryMillis", recovery)
        .data("chunks", traces.chunks())
        .data("dirtyChunks", traces.dirty().cardinality())
        .data("differingChunks", traces.differing().cardinality())
        .build();
  }

  private String writeHereReadThere(DemoNode here, DemoNode there) throws IOException {
    String wanted = input.sha256(input.bytes());
    long start = env.millis();
    try (NbdDevice mirror = scenes.connect(here)) {
      new DemoDataWriter(input, input.bytes(), env).finish(mirror::write);
      mirror.flush();
    }
    long written = env.millis();
    try (NbdDevice mirror = scenes.connect(there)) {
      String found = sha256(mirror);
      require(
          found.equals(wanted),
          "the data read through n2 has SHA-256 %s instead of %s",
          found,
          wanted);
    }
    scenes.step(
        "A client writes %s of %s through n1 over NBD (%s) and reads it back through n2"
            + " (%s). The SHA-256 matches the input: %s.",
        ByteSize.text(input.bytes()),
        input.path(),
        seconds(written - start),
        seconds(env.millis() - written),
        wanted);
    return wanted;
  }

  private String sha256(NbdDevice mirror) throws IOException {
    DemoDataSource text = mirror::read;
    return text.sha256(input.bytes());
  }

  private void kill(DemoNode node, DemoDataWriter copy) throws IOException {
    long killAt = input.bytes() / 10 * (3 + env.random().nextInt(5));
    try (NbdDevice mirror = scenes.connect(node)) {
      copy.writeUntilKilled(mirror::write, killAt, scenes::killFirst);
    }
    acknowledged = copy.acknowledgedBytes();
    unanswered = copy.unansweredBytes();
    scenes.step(
        "The client starts overwriting the data through n1, with every bit inverted."
            + " The demo kills n1 with SIGKILL in mid-write, with %s acknowledged and %s in"
            + " flight.",
        ByteSize.text(acknowledged), ByteSize.text(unanswered));
  }

  /** Throttles the resync, so that its progress is visible. */
  private void slowDown(DemoNode node, MemberFilePair.Inspection traces)
      throws IOException, InterruptedException {
    long bytes = (long) traces.dirty().cardinality() * MemberFilePair.CHUNK_BYTES;
    long speed = Math.max(MIN_SPEED, bytes / SECONDS_TO_WATCH);
    node.client()
        .ask(
            NodeRequest.Sync.limiting(
                DemoSteps.ARRAY, OptionalLong.empty(), OptionalLong.of(speed)));
  }

  private DemoVerificationResult verify(DemoNode node, DemoDataWriter copy) throws IOException {
    try (NbdDevice mirror = scenes.connect(node)) {
      DemoVerificationResult look =
          DemoVerificationResult.verify(mirror::read, input.bytes(), input, inverted, copy);
      require(
          look.wrongAt() < 0,
          "at byte %d, %s returned data that matches neither an acknowledged write nor a"
              + " write in flight",
          look.wrongAt(),
          node.name());
      return look;
    }
  }

  private void reportBitmaps(MemberFilePair.Inspection traces) throws CommandException {
    require(
        traces.unmarkedMismatches().isEmpty(),
        "the disks differ in chunks %s, which no bitmap marks dirty",
        traces.unmarkedMismatches());
    require(!traces.dirty().isEmpty(), "n1 was killed while writing, but all bitmaps are clean");
    scenes.step(
        "The write-intent bitmaps mark %d of %d chunks of %s as dirty. The disks differ"
            + " in %d of the dirty chunks and nowhere else.",
        traces.dirty().cardinality(),
        traces.chunks(),
        ByteSize.text(MemberFilePair.CHUNK_BYTES),
        traces.differing().cardinality());
  }

  private long recover(MemberFilePair.Inspection traces) throws IOException, InterruptedException {
    long start = env.millis();
    scenes.awaitEqualDisks();
    long took = env.millis() - start;
    scenes.step(
        "n2 resynced the %d dirty chunks in %s (throttled to make the progress"
            + " visible). Both disks now hold the same data.",
        traces.dirty().cardinality(), seconds(took));
    return took;
  }

  private void finish(DemoNode node, DemoDataWriter copy) throws IOException {
    String wanted = inverted.sha256(input.bytes());
    try (NbdDevice mirror = scenes.connect(node)) {
      copy.finish(mirror::write);
      mirror.flush();
      String found = sha256(mirror);
      require(
          found.equals(wanted),
          "the data read through n2 has SHA-256 %s instead of %s",
          found,
          wanted);
    }
    scenes.step(
        "The client finishes writing through n2. The result has the expected SHA-256: %s.", wanted);
  }
}
