package io.mirrorctl.node.daemon;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/** Reports events to one listener, and on request first what is already wrong. */
final class Monitoring {
  private static final long HEARTBEAT_MILLIS = 1000;

  /** How often the cluster is looked at, as nothing happens when something takes too long. */
  private static final long LOOK_MILLIS = 5000;

  private final EventFeed events;
  private final Troubles troubles;
  private final NodeService.Listener listener;
  private final Env env;

  /** Dead nodes whose takeover waits, as the listener knows. */
  private final Set<String> waiting = new HashSet<>();

  Monitoring(EventFeed events, Troubles troubles, NodeService.Listener listener, Env env) {
    this.events = events;
    this.troubles = troubles;
    this.listener = listener;
    this.env = env;
  }

  /** Reports events until the listener is gone. */
  NodeRequest.Nothing changes() throws IOException, InterruptedException {
    try (EventFeed.Subscription subscription = events.subscribe()) {
      listener.heartbeat(); // now nothing is missed any more
      while (true) {
        NodeEvent _ = next(subscription);
      }
    }
  }

  /** The same, and what is wrong with the node, and with each array that it takes into use. */
  NodeRequest.Nothing statesAndChanges() throws IOException, InterruptedException {
    try (EventFeed.Subscription subscription = events.subscribe()) {
      listener.heartbeat();
      tell(troubles.all());
      long looked = env.millis() - LOOK_MILLIS;
      while (true) {
        if (env.millis() - looked >= LOOK_MILLIS) {
          looked = env.millis();
          tellTakeovers();
        }
        NodeEvent event = next(subscription);
        if (event != null && event.is(EventKind.ARRAY_ASSEMBLED)) {
          tell(troubles.of(event.array()));
        }
      }
    }
  }

  /** Null if nothing happened for a while. */
  private @Nullable NodeEvent next(EventFeed.Subscription subscription)
      throws IOException, InterruptedException {
    NodeEvent event = subscription.next(HEARTBEAT_MILLIS).orElse(null);
    if (event == null) {
      listener.heartbeat();
    } else {
      listener.progress(event);
    }
    return event;
  }

  private void tell(List<NodeEvent> troubles) throws IOException {
    for (NodeEvent trouble : troubles) {
      listener.progress(trouble);
    }
  }

  private void tellTakeovers() throws IOException {
    List<NodeEvent> now = troubles.takeovers();
    tell(now.stream().filter(one -> waiting.add(one.node().orElseThrow())).toList());
    waiting.retainAll(now.stream().map(one -> one.node().orElseThrow()).toList());
  }
}
