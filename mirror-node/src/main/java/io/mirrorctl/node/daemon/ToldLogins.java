package io.mirrorctl.node.daemon;

import io.mirrorctl.node.answer.PlainText;
import io.mirrorctl.node.targets.NodeTargets.LoginReport;
import java.lang.System.Logger.Level;
import java.time.InstantSource;

/** What is to be known of initiators, as events and in the log. */
record ToldLogins(EventFeed events, InstantSource clock) implements LoginReport {
  private static final System.Logger LOG = System.getLogger(ToldLogins.class.getName());

  @Override
  public void refused(String initiator, String message) {
    tell(NodeEvent.loginRefused(clock.instant(), PlainText.of(initiator), PlainText.of(message)));
  }

  @Override
  public void lost(String initiator, String message) {
    tell(NodeEvent.sessionLost(clock.instant(), PlainText.of(initiator), PlainText.of(message)));
  }

  private void tell(NodeEvent event) {
    LOG.log(Level.WARNING, "{0}: {1}", event.event(), event.sentence());
    events.tell(event);
  }
}
