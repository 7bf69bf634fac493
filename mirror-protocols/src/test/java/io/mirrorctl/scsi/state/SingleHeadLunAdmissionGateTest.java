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

class SingleHeadLunAdmissionGateTest extends LunStateContract {
  private LunRecordAccessor state;

  @BeforeEach
  void open(@TempDir Path directory) throws IOException {
    state =
        LunRecordAccessor.open(new FileLunRecordStore(directory.resolve("lun")), 1, Env.system());
  }

  @Override
  protected LunRecordAccessor here() {
    return state;
  }

  @Override
  protected LunRecordAccessor there() {
    return state;
  }

  @Override
  protected <T> CompletableFuture<T> begin(LunRecordAccessor at, Callable<T> work) {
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
