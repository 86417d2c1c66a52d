/* RELEASE and DECLINE (docs/explanation/protocol.md, the Ending rule), for two servers and one address that is leased to client 1.
 *
 * Property: the address does not go to client 2 while client 1 holds it. A second assertion says that no restart
 * keeps a release from freeing the address, if the server that received the release knew of the other's last grant.
 *
 * The client gives the address back and asks again, at either server. Servers restart, which makes their clocks useless.
 * Each server has one record under way, which may arrive late, twice or never. No lease expires.
 */

#ifndef GRANTS
#define GRANTS 2 /* how often the client asks again */
#endif
#ifndef DECLINES
#define DECLINES 0 /* the client gives the address back by 0 RELEASE, 1 DECLINE */
#endif

/* Each rule can be left out with -DWITHOUT=NAME. */
#define STAMP_BEFORE_ACK 1    /* a grant's stamp is stored before the ACK */
#define RELEASE_FIXES_STAMPS 2 /* a released binding learns no further stamps */
#define AGREEMENT_BINDS 3     /* a server that has agreed grants nothing */
#define RESTART_BLURS 4       /* after a restart, clocks prove nothing */
#define LOSS_WAITS 5          /* a release counts without a server only if that server was down by then */
#define LEASE_OUTRANKS_DECLINE 6 /* a lease that was granted after a DECLINE stands */
#define STAMPS_PROVE 7        /* a known stamp proves that no grant has followed */
#define CLOCKS_PROVE 8        /* so do two clocks that have run since; counters alone would lose this release */
#if defined(WITHOUT) && !WITHOUT
#error WITHOUT names no rule
#endif
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)
#define NEEDS(name, condition) (WITHOUT == name || (condition))

#define LEASED 0
#define KEPT 1
#define DECLINED 2

typedef Record {
    byte generation, state, stamp;
    bit proposes, has_agreed;
    bit granted_since; /* ground truth: its server has granted since the client last gave the address to the other */
    bit is_blurred;    /* one of the two has restarted since then */
}

Record record[2], sent[2];
byte stored_stamp[2], known_stamp[2]; /* the second: the other server's, as this one has stored it */
bit is_released[2], was_informed[2], was_alone[2], is_down[2];
byte grants;
bit holder = 1, is_over;

#define STEP d_step { !is_over && !is_down[i] &&
#define own record[i]
#define other record[1 - i]
#define got sent[1 - i]
#define by_stamp (RULE(STAMPS_PROVE) && (got.stamp == 0 || got.stamp == known_stamp[i]))
#define by_clock (RULE(CLOCKS_PROVE) && (got.is_blurred -> !RULE(RESTART_BLURS) : !got.granted_since))
#define is_idle (by_stamp || by_clock)
#define must_free (!got.granted_since && (was_informed[i] || !got.is_blurred))

inline reaffirm() {
    own.generation++;
    own.proposes = 0;
    own.has_agreed = 0
}

inline reuse() {
    printf("%d grants the address to client 2\n", i);
    assert(!holder);
    is_over = 1
}

inline note_given_back() {
    holder = 0;
    other.granted_since = 0;
    other.is_blurred = 0;
    got.granted_since = 0;
    was_informed[i] = known_stamp[i] == other.stamp && got.stamp == other.stamp;
    was_alone[i] = is_down[1 - i]
}

/* `guess`: whether ages that prove nothing suggest a later grant. Either answer must be safe. */
inline merge(guess) {
    printf("%d receives generation %d\n", i, got.generation);
    if
    :: got.state == DECLINED && own.state == LEASED && got.generation >= own.generation &&
            own.granted_since && RULE(LEASE_OUTRANKS_DECLINE) ->
        own.generation = got.generation;
        reaffirm()
    :: else
    fi;
    if
    :: is_released[i] && !is_idle && guess && !must_free ->
        is_released[i] = 0;
        if :: own.has_agreed -> own.proposes = 0 :: else -> own.state = LEASED; reaffirm() fi
    :: else
    fi;
    if
    :: !is_released[i] || !RULE(RELEASE_FIXES_STAMPS) -> known_stamp[i] = got.stamp
    :: else
    fi;
    if
    :: got.generation > own.generation || got.generation == own.generation && got.state == DECLINED && own.state != DECLINED ->
        own.generation = got.generation;
        own.proposes = 0;
        if :: is_released[i] || own.state == LEASED && got.state == KEPT :: else -> own.state = got.state fi;
        own.has_agreed = got.has_agreed && own.state != LEASED
    :: else
    fi;
    if
    :: got.generation == own.generation && got.proposes && (got.state == DECLINED) == (own.state == DECLINED) ->
        own.has_agreed = 1;
        own.state = got.state
    :: else
    fi;
    if
    :: got.generation == own.generation && got.has_agreed && own.proposes ->
        if
        :: own.state == DECLINED || is_idle -> reuse()
        :: else -> assert(!must_free)
        fi
    :: else
    fi
}

proctype steps(bit i) {
end:
    do
    :: STEP grants < GRANTS && own.state != DECLINED && NEEDS(AGREEMENT_BINDS, !own.has_agreed) ->
        printf("%d grants the address to client 1\n", i);
        grants++;
        holder = 1;
        own.stamp = grants;
        own.granted_since = 1;
        if :: RULE(STAMP_BEFORE_ACK) -> stored_stamp[i] = grants :: else fi;
        if :: own.state == KEPT -> own.state = LEASED; is_released[i] = 0; reaffirm() :: else fi }
    :: STEP holder && !DECLINES ->
        printf("%d receives a RELEASE\n", i);
        own.state = KEPT;
        own.proposes = 0;
        is_released[i] = 1;
        note_given_back() }
    :: STEP holder && DECLINES && own.state == LEASED ->
        printf("%d receives a DECLINE\n", i);
        own.state = DECLINED;
        own.generation = own.generation + 2;
        note_given_back() }
    :: STEP (is_released[i] || own.state == DECLINED) && !own.proposes ->
        printf("%d proposes the end\n", i);
        own.proposes = 1 }
    :: STEP true ->
        printf("%d sends its record\n", i);
        sent[i].generation = own.generation; sent[i].state = own.state; sent[i].stamp = own.stamp;
        sent[i].proposes = own.proposes; sent[i].has_agreed = own.has_agreed;
        sent[i].granted_since = own.granted_since; sent[i].is_blurred = own.is_blurred }
    :: STEP !is_down[1 - i] -> merge(0) }
    :: STEP !is_down[1 - i] && is_released[i] -> merge(1) }
    :: STEP !DECLINES ->
        printf("%d restarts\n", i);
        own.stamp = stored_stamp[i];
        own.proposes = 0;
        own.is_blurred = 1; other.is_blurred = 1; got.is_blurred = 1 }
    :: STEP !is_down[1 - i] ->
        printf("%d dies, and is declared down\n", i);
        is_down[i] = 1 }
    :: STEP is_down[1 - i] && is_released[i] && NEEDS(LOSS_WAITS, was_alone[i]) -> reuse() }
    od
}

init {
    atomic {
        run steps(0);
        run steps(1)
    }
}
