package io.mirrorctl.attach.worker;

/**
 * The memory that the request logs of a worker may use in addition to their minimum sizes.
 *
 * <p>A log may hold at most as many pages as remain free. A few busy or stalled arrays therefore
 * cannot use up the budget, and the shares of busy arrays converge.
 *
 * <p>Threading: any thread. No method blocks.
 */
final class RequestLogBudget {
  /** The budget of this process, which serves the attachments of the host. */
  static final RequestLogBudget HOST = new RequestLogBudget((256 << 20) / RequestLog.PAGE_BYTES);

  /** This number is negative while the budget is overdrawn. */
  private int freePages;

  RequestLogBudget(int pages) {
    this.freePages = pages;
  }

  synchronized int freePages() {
    return freePages;
  }

  Share newShare() {
    return new Share();
  }

  /** The pages that one log holds. */
  final class Share {
    private int pages;

    /** Increases the share to the given number of pages, if the budget allows that. */
    boolean tryGrowTo(int wanted) {
      synchronized (RequestLogBudget.this) {
        if (wanted > freePages - (wanted - pages)) {
          return false;
        }
        set(wanted);
        return true;
      }
    }

    /** Sets the share, even if that overdraws the budget. */
    void set(int held) {
      synchronized (RequestLogBudget.this) {
        freePages -= held - pages;
        pages = held;
      }
    }

    /** Returns whether the log should return pages, because other logs have grown. */
    boolean isExcessive() {
      synchronized (RequestLogBudget.this) {
        return pages > freePages;
      }
    }
  }
}
