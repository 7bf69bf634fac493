package io.mirrorctl.scsi.state;

import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.file.Path;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.io.TempDir;

class SingleHeadLunGateTest extends LunStateContract {
  private LunState state;

  @BeforeEach
  void open(@TempDir Path directory) throws IOException {
    state = LunState.open(new FileLunStore(directory.resolve("lun")), 1, Env.system());
  }

  @Override
  protected LunState here() {
    return state;
  }

  @Override
  protected LunState there() {
    return state;
  }

  @Override
  protected <T> CompletableFuture<T> begin(LunState at, Callable<T> work) {
    var result = new CompletableFuture<T>();
    Thread.ofPlatform()
        .daemon()
        .start(() -> {
          try {
            result.complete(work.call());
          } catch (Exception e) {
            result.completeExceptionally(e);
          }
        });
    return result;
  }

  @Override
  protected boolean until(BooleanSupplier condition) {
    await().until(condition::getAsBoolean);
    return true;
  }
}
