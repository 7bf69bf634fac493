package io.mirrorctl.dlm.store;

import io.mirrorctl.core.env.Api;

/** Signals that a store operation failed. The message says what failed and why. */
@Api
public class StoreException extends Exception {
  private static final long serialVersionUID = 1;

  /** The machine-readable cause of the failure. */
  public enum Kind {
    /** No server of the ensemble responds. */
    UNREACHABLE(false),
    /**
     * Some servers are running, but no session can be opened, because the servers lack a quorum or
     * respond too slowly.
     */
    NO_QUORUM(false),
    /**
     * The configured user is denied access, either by the servers or by the permissions of the
     * store's entries.
     */
    USER_REFUSED(true),
    /** The store's root path holds unrelated data, which is left unchanged. */
    FOREIGN_ROOT(true),
    /** The store was created by another version of this program. */
    OTHER_FORMAT(true),
    /**
     * TLS connections to a majority of the servers fail. Either a certificate is not trusted, or
     * only one side uses TLS.
     */
    TLS_REFUSED(true),
    /** The servers run a version that lacks a required feature. */
    TOO_OLD(true),
    /** A local file that contains this node's credentials or keys cannot be used. */
    FILE_UNUSABLE(true),
    /** A commit may or may not have been applied; see {@link OutcomeUnknownException}. */
    OUTCOME_UNKNOWN(false),
    /** The session has ended; see {@link SessionLostException}. */
    SESSION_LOST(false),
    /** Any other failure. */
    OTHER(false);

    private final boolean permanent;

    Kind(boolean permanent) {
      this.permanent = permanent;
    }

    /** Returns whether a retry will fail in the same way until the configuration is changed. */
    public boolean isPermanent() {
      return permanent;
    }
  }

  private final Kind kind;

  public StoreException(String message) {
    this(Kind.OTHER, message);
  }

  public StoreException(Kind kind, String message) {
    this(kind, message, null);
  }

  public StoreException(String message, Throwable cause) {
    this(Kind.OTHER, message, cause);
  }

  public StoreException(Kind kind, String message, Throwable cause) {
    super(message, cause);
    this.kind = kind;
  }

  /** Returns the cause of the failure as a machine-readable value. */
  public Kind kind() {
    return kind;
  }
}
