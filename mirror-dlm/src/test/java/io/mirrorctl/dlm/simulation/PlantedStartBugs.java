package io.mirrorctl.dlm.simulation;

import static io.mirrorctl.dlm.simulation.PlantedBugs.bug;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/** Planted bugs in requests that are started as a batch, without a thread for each. */
final class PlantedStartBugs {
  private PlantedStartBugs() {}

  static final List<PlantedBug> ALL =
      List.of(
          bug(
                  "first",
                  "a started write ends with the first member that has done it",
                  "core/array/internal/member/LegIo",
                  "new ResultCollector(legs.size(), ended);",
                  "new ResultCollector(1, ended);")
              .with("core/array/internal/member/LegIo", "if (--left > 0) {", "if (--left != 0) {"),
          bug(
              "account",
              "a started write is counted out of the bitmap when it begins",
              "core/array/internal/io/AsyncRequests",
              "if (!started) { counted.end(true); }",
              "counted.end(true);"),
          bug(
                  "repeat",
                  "a started write lets go of its range before it is repeated",
                  "core/array/internal/io/MemberWrite",
                  "void failed(IOException cause);",
                  "void failed(IOException cause); default void repeated() {}")
              .with(
                  "core/array/internal/io/MemberWrite",
                  "} else { env.ioWhenPossible(() -> {",
                  "} else { then.repeated(); env.ioWhenPossible(() -> {")
              .with(
                  "core/array/internal/io/AsyncRequests",
                  "@Override public void done() { try { counted.done(); } finally { held.close();",
                  """
                  private boolean free;
                  private void free() { if (!free) { free = true; held.close(); } }
                  @Override public void repeated() { free(); }
                  @Override public void done() { try { counted.done(); } finally { free();
                  """)
              .with(
                  "core/array/internal/io/AsyncRequests",
                  "counted.failed(cause); held.close();",
                  "counted.failed(cause); free();"),
          bug(
              "submission",
              "the lease is not asked when a batch is submitted",
              "core/block/LeasedDevice",
              "begun = lease.isValid() && super.mayBegin();",
              "begun = super.mayBegin();"),
          bug(
              "completion",
              "the lease is not asked when a started request ends",
              "core/block/LeasedDevice",
              "!begun || lease.isValid() ? outcome : new Transfer.Deferred(() -> usable(outcome))",
              "outcome"),
          bug(
                  "buffer",
                  "a buffer is used again while its request is under way",
                  "core/array/internal/member/MemberDevice",
                  "request.start(batch)) { return true;",
                  "request.start(batch)) { request.releaseEarly(); return true;")
              .with(
                  "core/array/internal/member/DiskRequest",
                  "private @Nullable Throwable finish() {",
                  """
                  private boolean isReleased;
                  void releaseEarly() { release(); isReleased = true; }
                  private @Nullable Throwable finish() {
                  """)
              .with(
                  "core/array/internal/member/DiskRequest",
                  "if (!left) { release(); }",
                  "if (!left && !isReleased) { release(); }"),
          bug(
                  "batch",
                  "a batch is kept back while the members change",
                  "core/array/internal/io/MemberWrite",
                  "} finally { if (!started) { exit(); } } return started;",
                  "} finally { exit(); } return started;")
              .with(
                  "core/array/internal/io/MemberWrite",
                  "if (failures.isEmpty() && isPlain()) { exit(); then.done();",
                  "if (failures.isEmpty()) { then.done();")
              .with(
                  "core/array/internal/io/MemberWrite",
                  "settle(judge(targets, failures));",
                  "enter(); settle(judge(targets, failures));"),
          bug(
              "raced",
              "a started read does not ask at its end whether what it read may be undone",
              "core/array/internal/io/AsyncRequests",
              "failure == null && !mayBeUndone();",
              "failure == null;"),
          bug(
                  "order",
                  "a started request lets other nodes into its range when it begins",
                  "dlm/cluster/ClientDevice",
                  "if (!started) { exit.ifPresent(Runnable::run); end(); }",
                  "exit.ifPresent(Runnable::run); if (!started) { end(); }")
              .with("dlm/cluster/ClientDevice", "exit.run(); end();", "end();"),
          bug(
                  "unmarked",
                  "a write is started before its bit is durable",
                  "core/bitmap/ChunkWriteTracker",
                  "if (slot.isIdle() || !slot.bits().areStable(first, last)) { return false; }",
                  "if (slot.isIdle()) { return false; }")
              .with(
                  "core/bitmap/ChunkWriteTracker",
                  "counted && slot.bits().areStable(first, last);",
                  "counted;"),
          bug(
              "hasty",
              "the first write of a chunk goes to the members beside its bit",
              "core/bitmap/BitmapWaitQueue",
              "parked.add(new Parked(durable, write));",
              "ready.add(write::marked);"));
}
