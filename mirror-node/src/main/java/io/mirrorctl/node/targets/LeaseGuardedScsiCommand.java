package io.mirrorctl.node.targets;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.protocol.ScsiResult;
import java.nio.ByteBuffer;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/**
 * A SCSI command that returns its result only if this node still has a valid lease to serve the
 * target. Once the lease has expired, another node may have taken over the target and changed its
 * reservations and data. If the lease has expired, the session is ended and the result is
 * discarded.
 */
record LeaseGuardedScsiCommand(ScsiCommand command, BooleanSupplier isHead, Runnable end)
    implements ScsiCommand {

  private @Nullable ScsiResult answer(@Nullable ScsiResult result) {
    if (result == null || isHead.getAsBoolean()) {
      return result;
    }
    result.release();
    end.run();
    return ScsiResult.UNANSWERED;
  }

  @Override
  public long takes() {
    return command.takes();
  }

  @Override
  public boolean takesExactly() {
    return command.takesExactly();
  }

  @Override
  public long gives() {
    return command.gives();
  }

  @Override
  public long piece() {
    return command.piece();
  }

  @Override
  public @Nullable ScsiCommand rest() {
    ScsiCommand rest = command.rest();
    return rest == null ? null : new LeaseGuardedScsiCommand(rest, isHead, end);
  }

  @Override
  public boolean modifies() {
    return command.modifies();
  }

  @Override
  public boolean start(Batch batch, @Nullable ByteBuffer data, Caller caller) {
    return command.start(
        batch,
        data,
        new Caller() {
          @Override
          public boolean mayBegin() {
            return caller.mayBegin();
          }

          @Override
          public long countsFor() {
            return caller.countsFor();
          }

          @Override
          public long mayWaitFor() {
            return caller.mayWaitFor();
          }

          @Override
          public void ended(@Nullable ScsiResult result) {
            caller.ended(answer(result));
          }
        });
  }

  @Override
  public @Nullable ScsiResult execute(@Nullable ByteBuffer data, Caller caller) {
    return answer(command.execute(data, caller));
  }

  @Override
  public boolean abort() throws InterruptedException, TimeoutException {
    return command.abort();
  }
}
