package io.mirrorctl.core.array;

import static java.util.stream.Collectors.joining;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.array.internal.member.Legs;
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
 * What an array that one thread uses has done to its disks, and what had to be done before what:
 * operations of one step go to all members side by side, each step begins when the one before has
 * ended everywhere.
 *
 * <p>To know that, it is also where the array's I/O runs. {@link Legs} sends the members' parts of
 * an operation here, but does that of the first member itself: what comes from the same call.
 */
public final class DiskLog implements Executor {
  private static final StackWalker STACK = StackWalker.getInstance();

  /**
   * A change or a flush.
   *
   * @param node who did it
   * @param sector the first that it changes
   * @param contents of all that it changes; empty for a flush
   * @param durable whether it is on the medium when it ends; also of a flush
   * @param promised what the array owed its clients when it began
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

  /** Who asked for the operation that goes to several members; empty if none does. */
  private String asker = "";

  /** Whether a member's part of it is being done by this executor. */
  private boolean aside;

  /** Whether the first member has its part. */
  private boolean firstServed;

  public DiskLog(Supplier<int[]> promises) {
    this.promises = promises;
  }

  public List<Entry> entries() {
    return List.copyOf(entries);
  }

  /** The step that is under way or was the last. */
  int step() {
    return step;
  }

  @Override
  public void execute(Runnable task) {
    String here = asker();
    if (here.isEmpty() || aside) {
      task.run();
      return;
    }
    if (firstServed || !here.equals(asker)) {
      step++;
      asker = here;
      firstServed = false;
    }
    aside = true;
    try {
      task.run();
    } finally {
      aside = false;
    }
  }

  /** The calls that led to {@code Legs.run}; empty outside. */
  private static String asker() {
    return STACK.walk(frames ->
        frames
            .dropWhile(frame ->
                !frame.getClassName().equals(Legs.class.getName())
                    || !frame.getMethodName().equals("run"))
            .skip(1)
            .map(frame -> frame.getClassName() + frame.getMethodName() + frame.getByteCodeIndex())
            .collect(joining(" ")));
  }

  private void add(int node, int disk, long offset, byte[] data, boolean durable) {
    if (!aside) {
      if (!asker.isEmpty() && asker.equals(asker())) {
        firstServed = true;
      } else {
        step++;
        asker = "";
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

  /** The disk for a node, with all that is done to it in this log. */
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
