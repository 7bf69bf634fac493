package io.mirrorctl.dlm.cluster;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ClusterPort.RedoUse;
import io.mirrorctl.dlm.lock.Lockspace;
import java.lang.reflect.Proxy;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class RedoAgreementTest {
  private final TakeoverCount deaths = new TakeoverCount();

  /** The other node dies while this one asks whether it is alone, and so it is. */
  private Lockspace lockspace() {
    return (Lockspace)
        Proxy.newProxyInstance(
            Lockspace.class.getClassLoader(),
            new Class<?>[] {Lockspace.class},
            (_, _, _) -> {
              deaths.began(1);
              return CompletableFuture.completedFuture(true);
            });
  }

  /** What it wrote atomically may be there in part, and the rest only in the redo area. */
  @Test
  void theRedoAreaStaysForTheTakeoverOfANodeThatDiesJustThen() {
    var redo = new RedoAgreement(lockspace(), deaths, () -> {});

    assertThatThrownBy(() -> redo.change(RedoUse.CHANGING)).hasMessageContaining("dead node");
  }
}
