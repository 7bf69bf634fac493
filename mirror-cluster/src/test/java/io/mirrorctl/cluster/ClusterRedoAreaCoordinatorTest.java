package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ClusterPort.RedoUse;
import io.mirrorctl.dlm.lock.Lockspace;
import java.lang.reflect.Proxy;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class ClusterRedoAreaCoordinatorTest {
  private final NodeDeathCounter deaths = new NodeDeathCounter();

  /**
   * Returns a lockspace in which the other node dies while this node checks whether it is alone, so
   * the check succeeds.
   */
  private Lockspace lockspace() {
    return (Lockspace)
        Proxy.newProxyInstance(
            Lockspace.class.getClassLoader(),
            new Class<?>[] {Lockspace.class},
            (_, _, _) -> {
              deaths.onTakeoverNeeded(1);
              return CompletableFuture.completedFuture(true);
            });
  }

  /** The dead node's atomic write may be partially applied, with the rest only in the redo area. */
  @Test
  void theRedoAreaCannotChangeWhileADeadNodeAwaitsTakeover() {
    var redo = new ClusterRedoAreaCoordinator(lockspace(), deaths, () -> {});

    assertThatThrownBy(() -> redo.change(RedoUse.CHANGING)).hasMessageContaining("dead node");
  }
}
