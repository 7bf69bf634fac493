package io.mirrorctl.node.targets;

import java.time.Instant;
import java.util.List;
import java.util.Optional;

/**
 * The status of the nodes that serve targets jointly, as {@code ha status} shows it. The names of
 * the record components are the JSON keys.
 *
 * @param mode the mode of the targets, as named by {@link IscsiTargetMultipathMode}; {@code mixed}
 *     if they have several modes; empty if there are no targets
 * @param state {@code ha} if each LUN has another head that can take over, and {@code single}
 *     otherwise; {@code unknown} if this node is not in its cluster and therefore serves nothing
 * @param reason an explanation if the state is {@code single} although several heads are up, or if
 *     hosts may be unable to find all heads
 * @param self the name of this node
 * @param components the components of this node's head, in the order in which they start
 * @param link the interlink between the heads; empty if this node has no interlink
 */
public record IscsiHeadsStatus(
    Optional<String> mode,
    String state,
    Optional<String> reason,
    String self,
    List<Component> components,
    List<Head> heads,
    List<Lun> luns,
    Optional<Link> link) {

  /** Returns the status of a node that was ejected from its cluster and has not rejoined yet. */
  static IscsiHeadsStatus unknown(String self) {
    return new IscsiHeadsStatus(
        Optional.empty(),
        "unknown",
        Optional.empty(),
        self,
        List.of(),
        List.of(),
        List.of(),
        Optional.empty());
  }

  /**
   * The status of one component of this node's head.
   *
   * @param state the component's state, which is {@code waiting} until the preceding components
   *     have started
   */
  public record Component(String component, String state) {}

  /**
   * The status of the interlink.
   *
   * @param state {@code up} or {@code down}
   * @param reason why the link is down, if a connection was attempted
   * @param node the node to which the link connects this node; empty if there is none
   */
  public record Link(String state, Instant since, Optional<String> reason, Optional<String> node) {}

  /**
   * The status of a current or former head.
   *
   * @param state {@code up}, {@code dying} or {@code away}; {@code dying} means that the node's
   *     death is not yet confirmed, so no other node takes over
   * @param role {@code master} if the node is the master of a LUN, and {@code slave} otherwise
   * @param preferred whether the node is the preferred master of a LUN
   * @param aluaState the state in which initiators see the LUNs through the node; {@code mixed} if
   *     the LUNs differ; empty if there are no LUNs
   * @param waiting what must happen before the node's death is confirmed, and how to end the wait
   */
  public record Head(
      String node,
      String state,
      String role,
      boolean preferred,
      Optional<String> aluaState,
      Optional<String> waiting) {}

  /**
   * A LUN that the heads serve.
   *
   * @param master the current master; empty if there is none
   * @param preferred the preferred master
   * @param trouble why no initiator can use the LUN until an operator intervenes
   */
  public record Lun(
      String target,
      int lun,
      String array,
      Optional<String> master,
      Optional<String> preferred,
      Optional<String> trouble) {}
}
