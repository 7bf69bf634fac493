package io.mirrorctl.cluster.shutdown;

import com.google.common.base.Throwables;
import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.WatchDepth;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.CompletionStage;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * The shutdown announcements of a cluster's hosts. A host has one entry in the store for each stage
 * that it has yet to stop. The entries are ephemeral, so they cannot outlive the host's shutdown.
 * This class keeps a session open, follows the entries of the other hosts, and maintains those of
 * this host.
 *
 * <p>Threading: confined to the event loop. Failure: a session that fails is replaced.
 */
final class ShutdownAnnouncements {
  static final String PATH = "/shutdown";

  private static final System.Logger LOG = Slf4jLoggerBridge.of(ShutdownAnnouncements.class);
  private static final Duration RETRY_DELAY = Duration.ofSeconds(1);

  private final String host;
  private final Supplier<? extends CompletionStage<? extends Store>> connector;
  private final Loop loop;
  private final Env env;
  private final Set<ShutdownStage> announced = EnumSet.noneOf(ShutdownStage.class);
  private @Nullable Session session;
  private List<String> otherEntries = List.of();
  private OptionalLong unconfirmedSince;
  private long connectedAt;
  private boolean failureLogged;
  private boolean closed;

  ShutdownAnnouncements(
      String host,
      Supplier<? extends CompletionStage<? extends Store>> connector,
      Loop loop,
      Env env) {
    this.host = host.replaceAll("[^A-Za-z0-9._-]", "_");
    this.connector = connector;
    this.loop = loop;
    this.env = env;
    // A host that has never reached ZooKeeper does not wait for it.
    this.connectedAt = env.millis() - ShutdownWaitRule.ZOOKEEPER_TIMEOUT.toMillis();
    this.unconfirmedSince = OptionalLong.of(connectedAt);
  }

  /** Opens a session, and keeps trying until that succeeds. */
  void connect() {
    if (closed) {
      return;
    }
    BackgroundTasks.onCompletion(
        connector.get(),
        (store, failure) -> {
          if (failure != null) {
            reconnect(Throwables.getRootCause(failure).getMessage());
          } else if (closed) {
            store.close();
          } else {
            session = new Session(store);
            session.open();
          }
        });
  }

  private void reconnect(@Nullable String reason) {
    if (!failureLogged && !closed) {
      failureLogged = true;
      LOG.log(
          Level.WARNING,
          "this host cannot announce a shutdown until it reaches ZooKeeper, and keeps trying: {0}",
          reason);
    }
    Loop.Timer _ = loop.after(RETRY_DELAY, this::connect);
  }

  /** Announces that this host has yet to stop exactly the given stages. */
  void announce(Set<ShutdownStage> stages) {
    if (!announced.equals(stages)) {
      announced.clear();
      announced.addAll(stages);
      markUnconfirmed();
      if (session != null) {
        session.refresh();
      }
    }
  }

  private void markUnconfirmed() {
    if (unconfirmedSince.isEmpty()) {
      unconfirmedSince = OptionalLong.of(env.millis());
    }
  }

  /** Returns the other hosts that were last seen running a stage before the given one. */
  Set<String> hostsBefore(ShutdownStage stage) {
    var hosts = ImmutableSortedSet.<String>naturalOrder();
    for (String entry : otherEntries) {
      for (ShutdownStage other : ShutdownStage.values()) {
        if (other.compareTo(stage) < 0 && entry.startsWith(prefix(other))) {
          hosts.add(entry.substring(entry.lastIndexOf(':') + 1));
        }
      }
    }
    return hosts.build();
  }

  ShutdownWaitRule.View view(ShutdownStage stage) {
    return new ShutdownWaitRule.View(
        !hostsBefore(stage).isEmpty(),
        session != null && session.connected,
        Duration.ofMillis(env.millis() - connectedAt),
        unconfirmedSince.isEmpty()
            ? Optional.empty()
            : Optional.of(Duration.ofMillis(env.millis() - unconfirmedSince.getAsLong())));
  }

  private static String prefix(ShutdownStage stage) {
    return stage.name().toLowerCase(Locale.ROOT) + ":";
  }

  /** Ends the session, which withdraws this host's announcement. */
  void close() {
    closed = true;
    if (session != null) {
      session.end("the session was closed");
    }
  }

  private final class Session {
    private final Store store;
    private boolean connected = true;
    private boolean ended;

    /** Whether requests are in flight. Their last response causes a refresh if one is due. */
    private boolean busy = true;

    private boolean refreshDue;

    Session(Store store) {
      this.store = store;
    }

    void open() {
      connectedAt = env.millis();
      store.onSession(this::onEvent);
      var parent = new StoreOp.Create(PATH, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT);
      then(
          store.watch(PATH, WatchDepth.SUBTREE, _ -> refresh()),
          _ -> then(store.commit(List.of(parent)), _ -> list()));
    }

    private void onEvent(SessionEvent event) {
      switch (event) {
        case SUSPENDED -> {
          connected = false;
          markUnconfirmed();
        }
        case RECONNECTED -> {
          connected = true;
          connectedAt = env.millis();
          refresh();
        }
        case LOST -> end("the session has ended");
      }
    }

    void refresh() {
      refreshDue = true;
      if (!busy) {
        list();
      }
    }

    private void list() {
      busy = true;
      refreshDue = false;
      then(store.children(PATH), this::reconcile);
    }

    private void reconcile(List<String> entries) {
      String suffix = "%x:%s".formatted(store.sessionId(), host);
      otherEntries = entries.stream().filter(entry -> !entry.endsWith(":" + suffix)).toList();
      List<StoreOp> changes = new ArrayList<>();
      for (ShutdownStage stage : ShutdownStage.values()) {
        String name = prefix(stage) + suffix;
        String path = PATH + "/" + name;
        if (announced.contains(stage) && !entries.contains(name)) {
          changes.add(new StoreOp.Create(path, Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL));
        } else if (!announced.contains(stage) && entries.contains(name)) {
          changes.add(new StoreOp.Delete(path, 0));
        }
      }
      if (!changes.isEmpty()) {
        then(store.commit(changes), this::onCommitted);
      } else if (refreshDue) {
        list();
      } else {
        busy = false;
        failureLogged = false;
        if (connected) {
          unconfirmedSince = OptionalLong.empty();
        }
      }
    }

    private void onCommitted(CommitResult result) {
      if (result instanceof CommitResult.Refused refused) {
        end("ZooKeeper refused to change %s (%s)".formatted(PATH, refused.reason()));
      } else {
        list();
      }
    }

    private <T> void then(CompletionStage<T> request, Consumer<T> next) {
      BackgroundTasks.onCompletion(
          request,
          (result, failure) -> {
            if (ended) {
              return;
            }
            if (failure == null) {
              next.accept(result);
            } else if (Throwables.getCausalChain(failure).stream()
                .anyMatch(OutcomeUnknownException.class::isInstance)) {
              list(); // The read waits for the connection, and shows the outcome.
            } else {
              end(failure.getMessage());
            }
          });
    }

    void end(@Nullable String reason) {
      if (!ended) {
        ended = true;
        session = null;
        store.close();
        markUnconfirmed();
        reconnect(reason);
      }
    }
  }
}
