package io.mirrorctl.cluster.upgrade;

import com.google.common.base.Throwables;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import java.io.IOException;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * The connection of an upgrade command to ZooKeeper. It is opened when it is needed, and replaced
 * after its session has ended.
 *
 * <p>Threading: one thread, which must not be the store's event loop.
 */
public final class TurnSession implements AutoCloseable {
  private final Supplier<? extends Future<? extends Store>> connector;
  private @Nullable Store store;

  /** Creates a session that is not connected yet. */
  public TurnSession(Supplier<? extends Future<? extends Store>> connector) {
    this.connector = connector;
  }

  /** Returns the store, and connects first if necessary. */
  public Store store() throws IOException {
    if (store == null) {
      store = Await.uninterruptibly(connector.get(), "connecting to ZooKeeper");
    }
    return store;
  }

  /**
   * Prepares for another attempt after a failure, and returns the failure's description.
   *
   * @throws IOException the given failure, unless it is a failure of the store that can end without
   *     a change of the configuration
   */
  public String recoverFrom(IOException failure) throws IOException {
    Optional<StoreException> cause =
        Throwables.getCausalChain(failure).stream()
            .filter(StoreException.class::isInstance)
            .map(StoreException.class::cast)
            .findFirst();
    if (cause.isEmpty() || cause.get().kind().isPermanent()) {
      throw failure;
    }
    // After a lost response, the session's next read shows the outcome.
    if (cause.get().kind() != StoreException.Kind.OUTCOME_UNKNOWN) {
      close();
    }
    return "ZooKeeper is unavailable: " + cause.get().getMessage();
  }

  @Override
  public void close() {
    if (store != null) {
      store.close();
      store = null;
    }
  }
}
