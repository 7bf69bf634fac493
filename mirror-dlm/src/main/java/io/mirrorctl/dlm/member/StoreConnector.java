package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.concurrent.CompletionStage;

/**
 * The earlier name of {@link CoordinationStoreConnector}.
 *
 * @deprecated Use {@link CoordinationStoreConnector}.
 */
@Deprecated
@FunctionalInterface
public interface StoreConnector {
  /** See {@link CoordinationStoreConnector#connect}. */
  CompletionStage<Store> connect(Duration sessionTimeout);
}
