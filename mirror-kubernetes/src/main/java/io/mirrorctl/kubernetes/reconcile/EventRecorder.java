package io.mirrorctl.kubernetes.reconcile;

import com.google.common.base.Ascii;
import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import io.fabric8.kubernetes.api.model.Event;
import io.fabric8.kubernetes.api.model.EventBuilder;
import io.fabric8.kubernetes.api.model.HasMetadata;
import io.fabric8.kubernetes.api.model.ObjectReference;
import io.fabric8.kubernetes.client.KubernetesClient;
import io.fabric8.kubernetes.client.KubernetesClientException;
import io.mirrorctl.kubernetes.csi.Driver;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.HashSet;
import java.util.Objects;
import java.util.Set;

/**
 * Records Kubernetes Events, which {@code kubectl describe} shows, and logs them.
 *
 * <p>A retry loop may report every failure. Within ten minutes, an object gets each message only
 * once, and at most five messages for one reason. If the API server does not accept an Event, it is
 * only logged.
 *
 * <p>Threading: any thread. No method blocks.
 */
public final class EventRecorder {
  private static final System.Logger LOG = System.getLogger(EventRecorder.class.getName());
  private static final Duration WINDOW = Duration.ofMinutes(10);
  private static final int MAX_MESSAGES = 5;
  private static final int MAX_CHARACTERS = 1024;

  private record Topic(String uid, String reason) {}

  private final KubernetesClient client;
  private final Driver driver;
  private final Cache<Topic, Set<String>> recent;

  public EventRecorder(KubernetesClient client, Driver driver) {
    this.client = client;
    this.driver = driver;
    recent =
        CacheBuilder.newBuilder().ticker(driver.env().ticker()).expireAfterWrite(WINDOW).build();
  }

  /**
   * Records progress.
   *
   * @param object an object that was read from the API server
   * @param reason a word in upper camel case, such as {@code ProvisioningSucceeded}
   */
  public void normal(HasMetadata object, String reason, String message) {
    normal(ApiObjects.reference(object), reason, message);
  }

  void normal(ObjectReference object, String reason, String message) {
    record(object, Level.INFO, reason, message);
  }

  /** Like {@link #normal(HasMetadata, String, String)}, but records a problem. */
  public void warning(HasMetadata object, String reason, String message) {
    warning(ApiObjects.reference(object), reason, message);
  }

  void warning(ObjectReference object, String reason, String message) {
    record(object, Level.WARNING, reason, message);
  }

  private void record(ObjectReference object, Level level, String reason, String message) {
    var topic = new Topic(object.getUid(), reason);
    if (!admit(topic, message)) {
      return;
    }
    String namespace = object.getNamespace();
    String name = namespace == null ? object.getName() : namespace + "/" + object.getName();
    LOG.log(level, "{0} {1}: {2}", object.getKind(), name, message);
    String now = driver.env().wallClock().instant().truncatedTo(ChronoUnit.SECONDS).toString();
    Event event =
        new EventBuilder()
            .withNewMetadata()
            .withName("mirrorctl." + driver.env().randomUuid())
            .withNamespace(Objects.requireNonNullElse(namespace, "default"))
            .endMetadata()
            .withInvolvedObject(object)
            .withType(level == Level.WARNING ? "Warning" : "Normal")
            .withReason(reason)
            .withMessage(Ascii.truncate(message, MAX_CHARACTERS, "..."))
            .withNewSource(Driver.NAME, driver.host())
            .withFirstTimestamp(now)
            .withLastTimestamp(now)
            .withCount(1)
            .build();
    driver
        .env()
        .ioWhenPossible(() -> {
          try {
            client.resource(event).create();
          } catch (KubernetesClientException e) {
            LOG.log(Level.DEBUG, "cannot record an event for {0}: {1}", name, e.getMessage());
            forget(topic, message);
          }
        });
  }

  private synchronized boolean admit(Topic topic, String message) {
    Set<String> messages = recent.getIfPresent(topic);
    if (messages == null) {
      messages = new HashSet<>();
      recent.put(topic, messages);
    }
    return messages.size() < MAX_MESSAGES && messages.add(message);
  }

  private synchronized void forget(Topic topic, String message) {
    Set<String> messages = recent.getIfPresent(topic);
    if (messages != null) {
      messages.remove(message);
    }
  }
}
