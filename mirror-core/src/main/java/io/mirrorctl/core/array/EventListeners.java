package io.mirrorctl.core.array;

import java.lang.System.Logger.Level;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;

/**
 * Delivers the events of an array to its listeners. An exception from a listener does not affect
 * the caller.
 */
final class EventListeners implements Consumer<ArrayEvent> {
  private static final System.Logger LOG = System.getLogger(EventListeners.class.getName());

  private final List<ArrayEvent.Listener> listeners = new CopyOnWriteArrayList<>();

  void add(ArrayEvent.Listener listener) {
    listeners.add(listener);
  }

  @Override
  public void accept(ArrayEvent event) {
    for (ArrayEvent.Listener listener : listeners) {
      try {
        listener.happened(event);
      } catch (Throwable e) { // The caller may be in the middle of changing the array.
        LOG.log(Level.ERROR, "an event listener threw an exception for the event " + event, e);
      }
    }
  }
}
