package io.mirrorctl.ha.link;

import java.util.Optional;

/**
 * What a head knows of itself and the other one. Asked anew for each connection; must not block.
 */
public interface LinkView {

  /** This head. */
  LinkPeer self();

  /** The other one, if the cluster has it in its view. */
  Optional<LinkPeer> other();

  /** What both must have in common. */
  LinkTerms terms();
}
