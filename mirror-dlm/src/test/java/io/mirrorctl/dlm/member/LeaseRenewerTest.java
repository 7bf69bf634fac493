package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import io.mirrorctl.dlm.lock.ForwardingStore;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.slf4j.LoggerFactory;

class LeaseRenewerTest {
  private static final Logger LOG = (Logger) LoggerFactory.getLogger(LeaseRenewer.class);

  private final ListAppender<ILoggingEvent> logged = new ListAppender<>();

  @BeforeEach
  void listen() {
    logged.start();
    LOG.addAppender(logged);
  }

  @AfterEach
  void stopListening() {
    LOG.detachAppender(logged);
  }

  @Test
  void theReasonForARejectedRenewalIsLoggedOnce() {
    var simulation = new Simulation(3);
    var servers = new SimulatedZooKeeper(simulation);
    SimulatedNode node = simulation.node("n1");
    boolean[] full = {false};
    CoordinationStoreConnector connector =
        timeout ->
            servers
                .connectAsync(node, timeout)
                .thenApply(store ->
                    new ForwardingStore(store) {
                      @Override
                      public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
                        return full[0]
                            ? CompletableFuture.failedFuture(new StoreException("quota exceeded"))
                            : super.commit(ops);
                      }
                    });
    Membership membership =
        Membership.of(
            MemberSettings.of(1),
            MemberPorts.of(node.loop(), node.env(), connector, new MembershipListener() {}));
    var joined = membership.join(Duration.ofMinutes(1));
    assertThat(simulation.runUntil(joined::isDone, Duration.ofMinutes(1))).isTrue();

    full[0] = true;
    simulation.run(Duration.ofSeconds(10));

    assertThat(logged.list)
        .extracting(ILoggingEvent::getFormattedMessage)
        .containsExactly("node 1 (incarnation 1): cannot renew the lease: quota exceeded");
  }
}
