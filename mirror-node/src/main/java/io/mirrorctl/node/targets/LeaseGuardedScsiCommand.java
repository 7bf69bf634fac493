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
 * target. If the lease has expired, the session is ended and the result is discarded. Another node
 * might have taken over the target by then and changed the target's reservations and data.
 */
record LeaseGuardedScsiCommand(ScsiCommand command, BooleanSupplier isHead, Runnable endSession)
    implements ScsiCommand {

  private @Nullable ScsiResult guardResult(@Nullable ScsiResult result) {
    if (result == null || isHead.getAsBoolean()) {
      return result;
    }
    result.release();
    endSession.run();
    return ScsiResult.UNANSWERED;
  }

  @Override
  public long dataOutLength() {
    return command.dataOutLength();
  }

  @Override
  public boolean requiresExactLength() {
    return command.requiresExactLength();
  }

  @Override
  public long dataInLength() {
    return command.dataInLength();
  }

  @Override
  public long pieceLength() {
    return command.pieceLength();
  }

  @Override
  public @Nullable ScsiCommand remainder() {
    ScsiCommand rest = command.remainder();
    return rest == null ? null : new LeaseGuardedScsiCommand(rest, isHead, endSession);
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
          public long remainingValidityNanos() {
            return caller.remainingValidityNanos();
          }

          @Override
          public long maxWaitNanos() {
            return caller.maxWaitNanos();
          }

          @Override
          public void onEnded(@Nullable ScsiResult result) {
            caller.onEnded(guardResult(result));
          }
        });
  }

  @Override
  public @Nullable ScsiResult execute(@Nullable ByteBuffer data, Caller caller) {
    return guardResult(command.execute(data, caller));
  }

  @Override
  public boolean abort() throws InterruptedException, TimeoutException {
    return command.abort();
  }
}
