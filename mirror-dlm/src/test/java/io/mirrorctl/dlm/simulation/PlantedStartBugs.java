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
                  "an asynchronous write completes as soon as one member has completed it",
                  "core/array/internal/member/ParallelMemberIo",
                  "new ResultCollector(legs.size(), ended);",
                  "new ResultCollector(1, ended);")
              .with(
                  "core/array/internal/member/ParallelMemberIo",
                  "if (--left > 0) {",
                  "if (--left != 0) {"),
          bug(
              "account",
              "an asynchronous write is marked complete in the bitmap when it begins",
              "core/array/internal/io/AsyncArrayIoPath",
              "if (!started) { counted.end(true); }",
              "counted.end(true);"),
          bug(
                  "repeat",
                  "an asynchronous write releases its range lock before it is retried",
                  "core/array/internal/io/MirroredWriteOperation",
                  "void failed(IOException cause);",
                  "void failed(IOException cause); default void repeated() {}")
              .with(
                  "core/array/internal/io/MirroredWriteOperation",
                  "} else { env.ioWhenPossible(() -> {",
                  "} else { then.repeated(); env.ioWhenPossible(() -> {")
              .with(
                  "core/array/internal/io/AsyncArrayIoPath",
                  "@Override public void done() { try { counted.done(); } finally { held.close();",
                  """
                  private boolean free;
                  private void free() { if (!free) { free = true; held.close(); } }
                  @Override public void repeated() { free(); }
                  @Override public void done() { try { counted.done(); } finally { free();
                  """)
              .with(
                  "core/array/internal/io/AsyncArrayIoPath",
                  "counted.failed(cause); held.close();",
                  "counted.failed(cause); free();"),
          bug(
              "submission",
              "the lease is not checked when a batch is submitted",
              "core/block/LeasedDevice",
              "begun = lease.isValid() && super.mayBegin();",
              "begun = super.mayBegin();"),
          bug(
              "completion",
              "the lease is not checked when an asynchronous request completes",
              "core/block/LeasedDevice",
              "!begun || lease.isValid() ? outcome : new Transfer.Deferred(() -> usable(outcome))",
              "outcome"),
          bug(
                  "buffer",
                  "a buffer is reused while its request is in flight",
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
                  "the member set can change while a batched write is pending",
                  "core/array/internal/io/MirroredWriteOperation",
                  "} finally { if (!started) { exit(); } } return started;",
                  "} finally { exit(); } return started;")
              .with(
                  "core/array/internal/io/MirroredWriteOperation",
                  "if (failures.isEmpty() && isPlain()) { exit(); then.done();",
                  "if (failures.isEmpty()) { then.done();")
              .with(
                  "core/array/internal/io/MirroredWriteOperation",
                  "settle(evaluateAttempt(targets, failures));",
                  "enter(); settle(evaluateAttempt(targets, failures));"),
          bug(
              "raced",
              "an asynchronous read does not check whether its data may be rolled back",
              "core/array/internal/io/AsyncArrayIoPath",
              "failure == null && !mayBeUndone();",
              "failure == null;"),
          bug(
                  "order",
                  "an asynchronous request releases its coherent range when it begins",
                  "dlm/cluster/ClusterArrayDevice",
                  "if (!started) { exit.ifPresent(Runnable::run); end(); }",
                  "exit.ifPresent(Runnable::run); if (!started) { end(); }")
              .with("dlm/cluster/ClusterArrayDevice", "exit.run(); end();", "end();"),
          bug(
                  "unmarked",
                  "an asynchronous write starts before its bit is durable",
                  "core/bitmap/ChunkWriteTracker",
                  "if (slot.isIdle() || !slot.bits().areStable(first, last)) { return false; }",
                  "if (slot.isIdle()) { return false; }")
              .with(
                  "core/bitmap/ChunkWriteTracker",
                  "counted && slot.bits().areStable(first, last);",
                  "counted;"),
          bug(
              "hasty",
              "the first write to a chunk is sent concurrently with its bitmap update",
              "core/bitmap/BitmapWaitQueue",
              "parked.add(new Parked(durable, write));",
              "ready.add(write::marked);"));
}
