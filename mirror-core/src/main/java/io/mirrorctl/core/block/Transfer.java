package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.function.Consumer;

/**
 * An asynchronous read, write or flush that is started as part of a batch; see {@link
 * BlockDevice#start}.
 *
 * <p>The device owns the buffer from the start of the transfer until {@link #ended} is called. The
 * device never releases the buffer early, whatever happens to the connection, the array or the
 * thread.
 */
public abstract class Transfer {
  private final boolean write;
  private final boolean durable;

  /** The outcome of a transfer. */
  public sealed interface Outcome {
    /** The transfer completed fully. */
    Outcome DONE = new Done();

    /**
     * The transfer reported no error, but it might have moved only part of the data, or no data at
     * all. Repeating the transfer with {@link BlockDevice#read} or {@link BlockDevice#write} gives
     * a definite result.
     */
    Outcome UNFINISHED = new Unfinished();
  }

  private record Done() implements Outcome {}

  private record Unfinished() implements Outcome {}

  /**
   * The device reported an error. If the transfer was a write, part of the data might have been
   * written.
   */
  public record Failed(DeviceException cause) implements Outcome {}

  /**
   * The outcome of a transfer that has completed, but whose result must not be used yet.
   *
   * @param result the result, which must be obtained on a thread that is allowed to block
   */
  public record Deferred(Result result) implements Outcome {}

  /**
   * A handle for awaiting the outcome of a transfer. The transfer has completed, but its result
   * must not be used yet.
   */
  @FunctionalInterface
  public interface Result {
    /** Waits for the final outcome of the transfer. The result is never {@link Deferred}. */
    Outcome await() throws IOException;
  }

  /**
   * Creates a transfer that writes the buffer.
   *
   * @param onCompleted called with the outcome, under the same rules as {@link #ended}
   */
  public static Transfer write(boolean durable, Consumer<Outcome> onCompleted) {
    return new Write(durable) {
      @Override
      public void ended(Outcome outcome) {
        onCompleted.accept(outcome);
      }
    };
  }

  /**
   * Creates a transfer that fills the buffer.
   *
   * @param onCompleted called with the outcome, under the same rules as {@link #ended}
   */
  public static Transfer read(Consumer<Outcome> onCompleted) {
    return new Read() {
      @Override
      public void ended(Outcome outcome) {
        onCompleted.accept(outcome);
      }
    };
  }

  /**
   * Creates a transfer that makes earlier writes durable, for {@link BlockDevice#startFlush}.
   *
   * @param onCompleted called with the outcome, under the same rules as {@link #ended}
   */
  public static Transfer flush(Consumer<Outcome> onCompleted) {
    return new Transfer(false, false) {
      @Override
      public void ended(Outcome outcome) {
        onCompleted.accept(outcome);
      }
    };
  }

  private Transfer(boolean write, boolean durable) {
    this.write = write;
    this.durable = durable;
  }

  /** A transfer that fills the buffer. */
  public abstract static class Read extends Transfer {
    protected Read() {
      super(false, false);
    }
  }

  /** A transfer that writes the buffer. */
  public abstract static class Write extends Transfer {
    /**
     * Creates a write.
     *
     * @param durable whether the data is on stable storage when the write completes, as with {@link
     *     WriteOption#DURABLE}
     */
    protected Write(boolean durable) {
      super(true, durable);
    }
  }

  /**
   * A wrapper around a transfer that one device forwards to another device. The wrapper notifies
   * the forwarding device when the transfer completes.
   */
  public abstract static class Forwarded extends Transfer {
    /** The original transfer, to which the wrapper must report the completion. */
    protected final Transfer passed;

    protected Forwarded(Transfer passed) {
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
   * Returns whether the transfer is allowed to start. This method is called immediately before the
   * transfer starts, when nothing else can delay it. If this method returns false, the transfer has
   * no effect. The device then either declines to start the transfer, or ends it with {@link
   * Outcome#UNFINISHED}.
   */
  public boolean mayBegin() {
    return true;
  }

  /**
   * Called exactly once when the transfer completes. Must neither block nor throw, because the
   * calling thread also delivers other completions.
   */
  public abstract void ended(Outcome outcome);
}
