package io.mirrorctl.cluster;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.Envelope;
import io.mirrorctl.dlm.message.MessageListener;
import java.time.InstantSource;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;

/**
 * A node's {@link ArrayMessageHandler}, for tests in other packages that send only resync windows.
 */
public final class ArrayMessageHandlers implements MessageListener {
  private final ArrayMessageHandler handler;

  /**
   * Creates the message handler of an open array.
   *
   * @param io runs work that may block
   */
  public ArrayMessageHandlers(ArrayControl array, Executor io) {
    var env = new Env(Ticker.systemTicker(), InstantSource.system(), new Random(1), io, null);
    handler =
        new ArrayMessageHandler(
            new DiskPathFailureCheck(PathPolicy.DEFAULT, env), null, env, _ -> {});
    handler.open(array);
  }

  @Override
  public CompletableFuture<Answer> receive(Envelope envelope) {
    return handler.receive(envelope);
  }

  /** Reports that the array is closed. */
  void close() {
    handler.close();
  }

  /** Reports that the node of this slot has stopped copying. */
  public void forget(int slot) {
    handler.forget(slot);
  }
}
