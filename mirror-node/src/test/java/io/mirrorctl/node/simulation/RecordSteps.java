package io.mirrorctl.node.simulation;

import com.google.common.reflect.Reflection;
import io.mirrorctl.volume.state.SnapshotStore;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/** Adds a point for faults before and after each update to a node's real store of records. */
record RecordSteps(SimulatedVolumes world, SimulatedNodeProcess node) {
  /** Wraps a {@link VolumeStore} or a {@link SnapshotStore}. */
  <T> T around(Class<T> type, T store) {
    return Reflection.newProxy(type, (_, method, arguments) -> call(store, method, arguments));
  }

  private @Nullable Object call(Object store, Method method, Object @Nullable [] arguments)
      throws Throwable {
    boolean isUpdate = method.getName().equals("update");
    if (isUpdate) {
      node.onStep("before update", Optional.empty());
    }
    Object result;
    try {
      result = method.invoke(store, arguments);
    } catch (InvocationTargetException e) {
      throw e.getCause();
    }
    if (isUpdate) {
      world.onRecordStored();
      node.onStep("after update", Optional.empty());
    }
    return result instanceof SnapshotStore snapshots
        ? around(SnapshotStore.class, snapshots)
        : result;
  }
}
