package io.mirrorctl.core.array;

import static java.util.stream.Collectors.joining;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.function.Supplier;

/**
 * A log of the disk operations of a single-threaded array, with their ordering. The operations of
 * one step go to all members concurrently, and each step begins when the previous step has
 * completed on all members.
 *
 * <p>To determine the steps, the log is also the executor of the array's I/O. {@link
 * ParallelMemberIo} submits the members' parts of an operation here, but executes the first
 * member's part itself; that part is recognized by its call stack.
 */
public final class DiskLog implements Executor {
  private static final StackWalker STACK = StackWalker.getInstance();

  /**
   * A write or a flush.
   *
   * @param node the node that issued it
   * @param sector the first sector that it modifies
   * @param contents the contents of all modified sectors; empty for a flush
   * @param durable whether it is on the medium when it completes; also true for a flush
   * @param promised what the array had guaranteed to its clients when it began
   */
  public record Entry(
      int node,
      int disk,
      int step,
      long sector,
      List<DiskImage.Content> contents,
      boolean durable,
      ImmutableIntArray promised) {
    boolean isFlush() {
      return contents.isEmpty();
    }
  }

  private final Supplier<int[]> promises;
  private final List<Entry> entries = new ArrayList<>();
  private int step;

  /** The call stack of the current multi-member operation; empty if there is none. */
  private String callStack = "";

  /** Whether this executor is running a member's part of that operation. */
  private boolean inMemberTask;

  /** Whether the first member has received its part. */
  private boolean firstServed;

  public DiskLog(Supplier<int[]> promises) {
    this.promises = promises;
  }

  public List<Entry> entries() {
    return List.copyOf(entries);
  }

  /** Returns the current or most recent step. */
  int step() {
    return step;
  }

  @Override
  public void execute(Runnable task) {
    String here = currentCallStack();
    if (here.isEmpty() || inMemberTask) {
      task.run();
      return;
    }
    if (firstServed || !here.equals(callStack)) {
      step++;
      callStack = here;
      firstServed = false;
    }
    inMemberTask = true;
    try {
      task.run();
    } finally {
      inMemberTask = false;
    }
  }

  /** Returns the calls that led to {@code ParallelMemberIo.run}; empty outside that method. */
  private static String currentCallStack() {
    return STACK.walk(frames ->
        frames
            .dropWhile(frame ->
                !frame.getClassName().equals(ParallelMemberIo.class.getName())
                    || !frame.getMethodName().equals("run"))
            .skip(1)
            .map(frame -> frame.getClassName() + frame.getMethodName() + frame.getByteCodeIndex())
            .collect(joining(" ")));
  }

  private void add(int node, int disk, long offset, byte[] data, boolean durable) {
    if (!inMemberTask) {
      if (!callStack.isEmpty() && callStack.equals(currentCallStack())) {
        firstServed = true;
      } else {
        step++;
        callStack = "";
      }
    }
    List<DiskImage.Content> contents = new ArrayList<>();
    for (int at = 0; at < data.length; at += DiskImage.SECTOR) {
      contents.add(DiskImage.Content.of(data, at));
    }
    entries.add(
        new Entry(
            node,
            disk,
            step,
            offset / DiskImage.SECTOR,
            contents,
            durable,
            ImmutableIntArray.copyOf(promises.get())));
  }

  /** Returns a node's view of a disk, which records all its operations in this log. */
  public BlockDevice logged(int node, int number, BlockDevice disk) {
    return new ForwardingDevice(disk) {
      @Override
      public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
        byte[] data = new byte[from.remaining()];
        from.get(from.position(), data);
        super.write(offset, from, options);
        add(node, number, offset, data, options.contains(WriteOption.DURABLE));
      }

      @Override
      public void flush() throws IOException {
        super.flush();
        add(node, number, 0, new byte[0], true);
      }

      @Override
      public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
        super.discard(offset, length, options);
        add(node, number, offset, new byte[(int) length], options.contains(WriteOption.DURABLE));
      }

      @Override
      public void writeZeroes(long offset, long length, Set<WriteOption> options)
          throws IOException {
        super.writeZeroes(offset, length, options);
        add(node, number, offset, new byte[(int) length], options.contains(WriteOption.DURABLE));
      }
    };
  }
}
