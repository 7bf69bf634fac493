package io.mirrorctl.node.targets;

import java.io.IOException;
import java.util.Optional;
import java.util.UUID;

/** The cards on the disks of this node's arrays. Threading: any thread. */
public interface LunCards {

  /** How this node, or its cluster, signs. */
  String owner() throws IOException;

  /** Where the card of an array is; empty if that is not in use here. */
  Optional<Place> of(UUID array);

  /** The disks of one array. */
  interface Place {

    /**
     * The card.
     *
     * @throws IOException if the disks cannot be read, or the card cannot be understood
     */
    Kept read() throws IOException;

    /**
     * Replaces the card, durably on all disks; empty for none.
     *
     * @return its number; 0 if the array is only read, or its disks have no room
     */
    long write(Optional<LunCard> card) throws IOException;
  }

  /**
   * A card as it is kept.
   *
   * @param number rises with each change, by any writer; 0 if there never was a card
   */
  record Kept(long number, Optional<LunCard> card) {}
}
