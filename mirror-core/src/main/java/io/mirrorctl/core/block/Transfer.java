package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.function.Consumer;

/**
 * One read, write or flush that is started with others and not waited for: see {@link
 * BlockDevice#start}.
 *
 * <p>The buffer belongs to the device from the start until {@link #ended} is called, whatever
 * becomes of the connection, the array or the thread in between.
 */
public abstract class Transfer {
  private final boolean write;
  private final boolean durable;

  /** What came of a transfer. */
  public sealed interface Outcome {
    /** All of it was done. */
    Outcome DONE = new Done();

    /**
     * It may be done in part or not at all, and nothing is known to be wrong: {@link
     * BlockDevice#read} or {@link BlockDevice#write} of the same bytes will show the result.
     */
    Outcome UNFINISHED = new Unfinished();
  }

  private record Done() implements Outcome {}

  private record Unfinished() implements Outcome {}

  /** The device says that it cannot do it; a write may have been done in part. */
  public record Failed(DeviceException cause) implements Outcome {}

  /**
   * It has ended, at a moment at which its result must not be used.
   *
   * @param result to be asked by a thread that may wait
   */
  public record Unsure(Result result) implements Outcome {}

  /** What came of a transfer, when that may be used. */
  @FunctionalInterface
  public interface Result {
    /** Waits; never gives another {@link Unsure}. */
    Outcome await() throws IOException;
  }

  /**
   * Writes what is in the buffer.
   *
   * @param end called with the outcome, as by {@link #ended}
   */
  public static Transfer write(boolean durable, Consumer<Outcome> end) {
    return new Write(durable) {
      @Override
      public void ended(Outcome outcome) {
        end.accept(outcome);
      }
    };
  }

  /**
   * Fills the buffer.
   *
   * @param end called with the outcome, as by {@link #ended}
   */
  public static Transfer read(Consumer<Outcome> end) {
    return new Read() {
      @Override
      public void ended(Outcome outcome) {
        end.accept(outcome);
      }
    };
  }

  /**
   * Makes durable what was written before: for {@link BlockDevice#startFlush}.
   *
   * @param end called with the outcome, as by {@link #ended}
   */
  public static Transfer flush(Consumer<Outcome> end) {
    return new Transfer(false, false) {
      @Override
      public void ended(Outcome outcome) {
        end.accept(outcome);
      }
    };
  }

  private Transfer(boolean write, boolean durable) {
    this.write = write;
    this.durable = durable;
  }

  /** Fills the buffer. */
  public abstract static class Read extends Transfer {
    protected Read() {
      super(false, false);
    }
  }

  /** Writes what is in the buffer. */
  public abstract static class Write extends Transfer {
    /**
     * Writes.
     *
     * @param durable on stable storage when it ends, as by {@link WriteOption#DURABLE}
     */
    protected Write(boolean durable) {
      super(true, durable);
    }
  }

  /** The same transfer, for a device that passes it on to another and wants to hear of its end. */
  public abstract static class Passed extends Transfer {
    /** The transfer whose completion the user of this one has to report. */
    protected final Transfer passed;

    protected Passed(Transfer passed) {
      super(passed.write, passed.durable);
      this.passed = passed;
    }

    @Override
    public boolean mayBegin() {
      return passed.mayBegin();
    }
  }

  public final boolean isWrite() {
    return write;
  }

  public final boolean isDurable() {
    return durable;
  }

  /**
   * Asked in the moment before it begins, when it has all that it would have to wait for. If it may
   * not, it is not started or {@link Outcome#UNFINISHED}, and has not begun.
   */
  public boolean mayBegin() {
    return true;
  }

  /**
   * Called once when it has ended, by a thread on which others wait for theirs: must neither block
   * nor throw.
   */
  public abstract void ended(Outcome outcome);
}
