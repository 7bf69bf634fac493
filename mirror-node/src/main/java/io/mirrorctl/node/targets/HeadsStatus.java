package io.mirrorctl.node.targets;

import java.time.Instant;
import java.util.List;
import java.util.Optional;

/**
 * The nodes that serve targets together, as {@code ha status} shows them; the names are the keys of
 * its JSON.
 *
 * @param mode of the targets, as {@link TargetMode} has it; {@code mixed} if they have several;
 *     empty if there are none
 * @param state {@code ha} if each LUN has another head that can take over; else {@code single};
 *     {@code unknown} while this node is not in its cluster, and so serves nothing
 * @param reason why it is {@code single} though several heads are up, or why hosts may not find
 *     them all
 * @param self this node
 * @param components of this node as a head, in the order in which they begin
 * @param link between the heads; empty if this node has none
 */
public record HeadsStatus(
    Optional<String> mode,
    String state,
    Optional<String> reason,
    String self,
    List<Component> components,
    List<Head> heads,
    List<Lun> luns,
    Optional<Link> link) {

  /** Of a node that was thrown out of its cluster, and is not back yet. */
  static HeadsStatus unknown(String self) {
    return new HeadsStatus(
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
   * A part of this node as a head.
   *
   * @param state {@code waiting} until those before it have begun
   */
  public record Component(String component, String state) {}

  /**
   * The interlink.
   *
   * @param state {@code up} or {@code down}
   * @param reason why it is down, if one was tried
   * @param node to which it connects this node; empty if there is none
   */
  public record Link(String state, Instant since, Optional<String> reason, Optional<String> node) {}

  /**
   * A node that serves them, or did.
   *
   * @param state {@code up}; {@code dying} while its death is not sure, so that nobody takes its
   *     place; or {@code away}
   * @param role {@code master} if it is that of a LUN; else {@code slave}
   * @param preferred whether it is to be the master of a LUN
   * @param aluaState how initiators see LUNs by it; {@code mixed} if they differ; empty if there
   *     are none
   * @param waiting what its death waits for, and how to end that
   */
  public record Head(
      String node,
      String state,
      String role,
      boolean preferred,
      Optional<String> aluaState,
      Optional<String> waiting) {}

  /**
   * A LUN that they serve.
   *
   * @param master empty if it has none now
   * @param preferred the head that is to be the master
   * @param trouble why nobody can use it until an operator does something
   */
  public record Lun(
      String target,
      int lun,
      String array,
      Optional<String> master,
      Optional<String> preferred,
      Optional<String> trouble) {}
}
